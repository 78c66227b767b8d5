about: "deduplicate an at-least-once stream, add a column, backfill from an archive and place a legal hold"
records:
- topic: decisions
  count: 20000
  record: |
    {{$r := printf "{\"id\": \"d-%d\", \"consumer\": \"c-%d\", \"outcome\": \"%s\", \"at\": \"%s\"}" . (int 0 4999) (pick "granted" "granted" "refused") (time "2006-01-02T15:04:05Z" "2024-06-01T00:00:00Z" .)}}{{range int 1 3}}{{$r}}
    {{end}}
- topic: decisions
  later: scored
  record: |
    {"id": "d-20000", "consumer": "c-42", "outcome": "granted", "at": "2024-06-01T06:00:00Z", "score": 710}
    {"id": "d-20001", "consumer": "c-43", "outcome": "refused", "at": "2024-06-01T06:00:01Z", "score": {"value": 320, "model": "b"}}
    {"id": "d-20002", "consumer": "c-44", "outcome": "granted", "at": "2024-06-01T06:00:02Z"}
# An export of the stream's first 3000 decisions, and a second export that repeats 2000 of them.
- file: archive/export-1/decisions.json
  count: 3000
  record: |
    {{$r := printf "{\"id\": \"d-%d\", \"consumer\": \"c-%d\", \"outcome\": \"%s\", \"at\": \"%s\"}" . (int 0 4999) (pick "granted" "granted" "refused") (time "2006-01-02T15:04:05Z" "2024-06-01T00:00:00Z" .)}}{{range int 1 3}}{{$r}}
    {{end}}
- file: archive/export-2/decisions.json
  count: 2000
  record: |
    {{$r := printf "{\"id\": \"d-%d\", \"consumer\": \"c-%d\", \"outcome\": \"%s\", \"at\": \"%s\"}" . (int 0 4999) (pick "granted" "granted" "refused") (time "2006-01-02T15:04:05Z" "2024-06-01T00:00:00Z" .)}}{{range int 1 3}}{{$r}}
    {{end}}
- file: archive/export-2/may.json
  count: 500
  record: |
    {"id": "m-{{.}}", "consumer": "c-{{mod . 250}}", "outcome": "granted", "at": "{{time "2006-01-02T15:04:05Z" "2024-05-01T00:00:00Z" .}}"}
