{{ config(materialized='incremental', incremental_strategy='merge', unique_key='id') }}
select id, amount, bought_at from {{ ref('sales') }}
{% if is_incremental() %} where bought_at >= (select max(bought_at) from {{ this }}) {% endif %}
