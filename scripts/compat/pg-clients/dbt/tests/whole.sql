select 1 from {{ ref('merged') }} having count(*) <> 3 or sum(amount) <> 35.75
