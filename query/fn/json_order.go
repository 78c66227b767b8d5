package fn

import "github.com/alluviumdb/alluvium/internal/jsonb"

// registerJSONOrder registers jsonb_order_key, whose results compare as bytes the way the documents
// compare. The planner wraps operands and sort keys in it, so that each key is computed once and an
// equality can be a hash join key.
func registerJSONOrder(r *registry) {
	r.row("jsonb_order_key(jsonb) bytea", func(c *call, i int) error {
		doc := c.bytes(0, i)
		if err := c.Reserve(ParsedBytes(doc)); err != nil {
			return err
		}
		return putBuilt(c, jsonb.AppendOrderKey(make([]byte, 0, len(doc)+8), doc))
	})
}
