about: "find anomalies in a series that has no timestamps and encodes numbers as strings"
lacks: "ingesting records that are bare numbers rather than JSON objects"
records:
- topic: discords
  count: 2000
  record: |
    {"index": {{.}}, "input": "{{fixed 3 (mul 5 (sin (div . 20)))}}", "mp": "{{if eq (mod . 400) 399.0}}9.5{{else}}{{fixed 3 (div (int 800 1200) 1000)}}{{end}}", "anomalyTag": "{{if lt . 100}}INITIALISING{{else if eq (mod . 400) 399.0}}IS_ANOMALY{{else}}IS_NOT_ANOMALY{{end}}"}
