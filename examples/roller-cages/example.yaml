about: "position reports that arrive up to an hour late, ingestion-time rollup and 380,000 devices"
kinesis: true
records:
- topic: cages
  count: 36000
  late: 0.3
  by: 7200
  record: &report |
    {"device": "cage-{{mod . 10}}", "at": "{{time "2006-01-02T15:04:05Z" "2024-05-01T06:00:00Z" (whole (div . 2))}}", "moves": {{int 0 9}}, "lat": {{fixed 4 (add 52 (div (int 0 9999) 10000))}}, "lon": {{fixed 4 (add 13 (div (int 0 9999) 10000))}}}
# The same records, in order.
- topic: cages-in-order
  count: 36000
  late: 0.3
  by: 1
  aggregate: 100
  record: *report
- topic: roll-call
  count: 380000
  aggregate: 500
  record: |
    {"device": "cage-{{.}}", "battery": {{int 0 100}}}
