about: "replay two days of taxi rides at full speed and query them by event time"
lacks: "a query that groups rides by the geohash of their coordinates (encodegeohash)"
records:
- topic: taxi
  count: 20000
  record: |
    {"pickup": "{{time "2006-01-02T15:04:05Z" "2024-01-01T00:00:00Z" (mul . 9)}}", "start": "{{pick "airport" "centre" "harbour" "park"}}", "finish": "{{pick "airport" "centre" "harbour" "park"}}", "seconds": {{int 120 3600}}}
