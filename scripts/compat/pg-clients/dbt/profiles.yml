shop:
  target: here
  outputs:
    here: {type: postgres, host: 127.0.0.1, port: "{{ env_var('PORT') | int }}", user: admin, password: secret, dbname: alluvium, schema: shop, threads: 4}
