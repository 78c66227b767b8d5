{{ config(materialized='materialized_view') }}
select customer_id, count(*) as sales from {{ ref('bought') }} group by 1
