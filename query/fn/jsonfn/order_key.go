package jsonfn

import (
	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/query/fn"
)

// registerJSONOrder registers jsonb_order_key, which encodes a jsonb value so that bytewise
// comparison follows the jsonb sort order. The planner applies it to comparison operands and sort
// keys, so that each value is encoded only once and an equality can be a hash join key.
func registerJSONOrder(r *fn.Registry) {
	r.Row("jsonb_order_key(jsonb) bytea", func(c *fn.Call, i int) error {
		doc := c.Bytes(0, i)
		if err := c.Reserve(fn.ParsedBytes(doc)); err != nil {
			return err
		}
		return putBuilt(c, jsonb.AppendOrderKey(make([]byte, 0, len(doc)+8), doc))
	})
}
