about: "enrich orders with customers from CDC, historical exchange rates and IP address ranges"
records:
- topic: customers
  record: |
    {"before": null, "after": {"id": 1, "name": "Ann", "city": "Bonn"}, "op": "c", "source": {"ts_ms": 1717200000000}}
    {"before": null, "after": {"id": 2, "name": "Bob", "city": "Paris"}, "op": "c", "source": {"ts_ms": 1717200001000}}
    {"before": null, "after": {"id": 3, "name": "Eve", "city": "Rome"}, "op": "c", "source": {"ts_ms": 1717200002000}}
    {"before": {"id": 1, "name": "Ann", "city": "Bonn"}, "after": {"id": 1, "name": "Ann", "city": "Berlin"}, "op": "u", "source": {"ts_ms": 1717200003000}}
    {"before": {"id": 3, "name": "Eve", "city": "Rome"}, "after": null, "op": "d", "source": {"ts_ms": 1717200004000}}
    tombstone {"id": 3}
- topic: orders
  record: |
    {"id": 10, "customer": 1, "amount": "19.99", "currency": "USD", "at": "2024-06-01T09:00:00Z", "address": 167772170}
    {"id": 11, "customer": 2, "amount": "0.10", "currency": "USD", "at": "2024-06-01T12:30:00Z", "address": 167837706}
    {"id": 12, "customer": 1, "amount": "5.05", "currency": "USD", "at": "2024-06-02T08:00:00Z", "address": 167772171}
- file: shop/machines/office.csv
  record: |
    ip,name
    10.0.0.1,gateway
- file: shop/machines/basement.json
  record: |
    {"ip": "10.0.0.2", "name": "printer"}
- topic: flows
  record: |
    {"from": "10.0.0.1", "to": "10.0.0.2", "bytes": 100}
    {"from": "10.0.0.3", "to": "10.0.0.1", "bytes": 20}
    {"from": "10.0.0.1", "to": "10.0.0.2", "bytes": 3}
