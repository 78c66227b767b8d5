about: "find an anomaly in a sine wave whose time column is a counter"
lacks: "a query that scores the samples with a random cut forest (anomaly_score)"
records:
- topic: sine
  count: 36000
  record: |
    {{$rad := mod (div . 100) 360}}{"time": {{.}}, "value": {{if and (gt $rad 2.4) (lt $rad 2.6)}}-17{{else}}{{fixed 6 (add 10 (mul 10 (sin $rad)))}}{{end}}}
