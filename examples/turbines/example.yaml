about: "wind turbine speeds without timestamps, using arrival time as the time column"
records:
- topic: turbines
  count: 3000
  record: |
    {"turbineId": "turbine-000{{add 1 (mod . 4)}}", "speed": {{add 40 (mod . 37)}}}
