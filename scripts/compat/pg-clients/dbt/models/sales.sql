select b.id, b.customer_id, c.country, b.amount, b.bought_at from {{ ref('bought') }} b join {{ ref('customers') }} c on c.id = b.customer_id
