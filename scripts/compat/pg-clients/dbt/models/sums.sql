{{ config(materialized='table', indexes=[{'columns': ['customer_id']}]) }}
select customer_id, sum(amount) as total from {{ ref('sales') }} group by 1
