version: 2
models:
  - name: sales
    description: what was sold, with the customer's country
    columns:
      - {name: id, description: "the sale's key", data_tests: [unique, not_null]}
      - name: customer_id
        data_tests: [relationships: {arguments: {to: ref('customers'), field: id}}]
      - name: country
        data_tests: [accepted_values: {arguments: {values: [DE, FR]}}]
  - name: sums
    config: {contract: {enforced: true}}
    columns:
      - {name: customer_id, data_type: integer, constraints: [{type: not_null}]}
      - {name: total, data_type: double precision}
