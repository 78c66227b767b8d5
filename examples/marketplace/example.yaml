about: "nested JSON events: sessions, distinct users, column masks, Grafana queries and a hybrid table"
kinesis: true
records:
- topic: marketplace
  count: 20000
  aggregate: 40
  record: >
    {{$type := pick "view" "view" "view" "bid" "signup"}}{{$user := int 1 400}}{"type": "{{$type}}",
    "at": "{{time "2006-01-02T15:04:05Z" "2024-07-01T00:00:00Z" (mul . 4)}}",
    "user": {"id": {{$user}}, "email": "user{{$user}}@example.com", "ip": "10.0.{{int 0 3}}.{{int 1 20}}"},
    "item": {"category": "{{pick "bikes" "books" "lamps"}}"{{if chance 0.3}}, "tags": ["new", "{{pick "red" "blue"}}"]{{end}}},
    "detail": {"request": "{{printf "%016x" .}}",
    {{if eq $type "bid"}}"bid": {"amount": {{add 5 (mod . 95)}}, "currency": "EUR", "automatic": false, "outbid": {"count": {{mod . 4}}, "notified": true}}
    {{- else if eq $type "signup"}}"form": {"variant": "{{if eq (mod . 3) 0.0}}short{{else}}long{{end}}", "newsletter": false, "seconds": {{add 20 (mod . 200)}}, "consents": ["terms", "privacy"]}
    {{- else}}"search": {"words": "second hand", "page": {{add 1 (mod . 5)}}, "position": {{add 1 (mod . 24)}}, "order": "relevance", "within_km": 50}{{end}},
    "page": {"url": "https://market.example.com/listings/{{mod (mul . 7919) 100003}}?source=results&layout=gallery", "title": "Offers near you, newest first",
    "referrer": "https://market.example.com/search?words=second+hand&within=50&order=relevance", "language": "en-GB"},
    "device": {"agent": "Mozilla/5.0 (Linux; Android 14; K) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/126.0.{{mod . 6478}}.0 Mobile Safari/537.36",
    "screen": {"width": 412, "height": 915, "density": 2.625}, "app": {"name": "market-web", "version": "7.{{mod . 12}}.0"}, "network": "cellular"},
    "timing": {"dns_ms": {{mod . 31}}, "connect_ms": {{mod . 83}}, "first_byte_ms": {{add 40 (mod . 211)}}, "interactive_ms": {{add 600 (mod . 1499)}}},
    "campaign": {"source": "newsletter", "medium": "mail", "name": "summer-clearance-{{mod . 9}}"},
    "experiments": [{"name": "gallery-layout", "group": {{mod . 2}}}, {"name": "shipping-badge", "group": {{mod . 3}}}, {"name": "price-hint", "group": {{mod . 7}}}],
    "collector": {"region": "eu-central-1", "schema": "market/event/3-0-1"}}}
