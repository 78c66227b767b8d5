about: "aggregate price ticks by minute and export them to one directory per ticker"
records:
- topic: ticker
  count: 6000
  record: |
    {"event_time": "{{time (pick "2006-01-02T15:04:05" "2006-01-02T15:04:05.0" "2006-01-02T15:04:05.000" "2006-01-02T15:04:05.000000") "2024-03-01T12:00:00Z" (div . 20)}}", "ticker": "{{pick "BTC" "ETH" "BNB" "XRP" "DOGE"}}", "price": {{fixed 2 (div (int 100 100000) 100)}}}
