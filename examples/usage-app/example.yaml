about: "show each customer their own API usage on a static page that calls Alluvium directly"
records:
- topic: api_calls
  count: 12960
  record: |
    {"at": "{{time "2006-01-02T15:04:05Z" "2026-01-01T00:00:00Z" (mul . 600)}}", "tenant": "{{if lt (mod . 3) 2.0}}acme{{else}}globex{{end}}", "product_id": {{if lt (mod . 4) 3.0}}1{{else}}2{{end}}, "bytes": {{int 100 9000}}}
