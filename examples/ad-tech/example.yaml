about: "join two streams to match ad impressions with the clicks that follow within two minutes"
records:
- topic: impressions
  record: |
    {"bid_id": "0868262269", "campaign_id": "0042", "country_code": "DE", "creative_details": "banner", "i_timestamp": "Sat Jul 10 05:34:56 GMT 2021"}
    {"bid_id": "1025543335", "campaign_id": "0042", "country_code": "FR", "creative_details": "video", "i_timestamp": "Sat Jul 10 05:34:56 GMT 2021"}
- topic: clicks
  record: |
    {"correlation_id": "0868262269", "tracker": "{{range 255}}t{{end}}", "c_timestamp": "Sat Jul 10 05:34:55 GMT 2021"}
    {"correlation_id": "0868262269", "tracker": "{{range 255}}t{{end}}", "c_timestamp": "Sat Jul 10 05:35:01 GMT 2021"}
