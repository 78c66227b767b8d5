package plan

import (
	"cmp"
	"context"
	"math/bits"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Definitions store SQL as text, and a syntax tree is hundreds of times larger. A statement of a few bytes can make
// the broker parse such a text, so hundreds of them could fill the heap at the same instant.

// Texts shorter than minLimitedText, and those that take less than minLimitedParse to parse, need no limit.
const minLimitedText, minLimitedParse = 256, 128 << 10

// unchargedParses limits the parses that no statement pays for. Its key is the order of magnitude of their
// memory, so that a small definition does not wait behind many large ones.
var unchargedParses = resource.KeyedSlots{PerKey: 2}

// ParseStored is like sql.Parse, for the SQL of a definition. Inside Interruptible, the statement pays for the memory
// during the parse, and is aborted if it cannot. Other callers take turns.
func ParseStored(text string, pinot bool) ([]sql.Statement, error) {
	defer admitText(text)()
	return sql.Parse(text, pinot)
}

// ParseStoredExpression is like ParseStored, for sql.ParseExpression.
func ParseStoredExpression(text string, pinot bool) (*sql.Expression, error) {
	defer admitText(text)()
	return sql.ParseExpression(text, pinot)
}

func admitText(text string) (done func()) {
	PollNow()
	if len(text) < minLimitedText {
		return func() {}
	}
	return AdmitParse(sql.ParseBytes(text))
}

// AdmitParse must precede parsing a stored definition that needs the given bytes of memory, and done must follow it.
// It charges or waits as ParseStored does. It returns no error, because callers would mistake one for a syntax error.
func AdmitParse(bytes int64) (done func()) {
	if bytes < minLimitedParse {
		return func() {}
	}
	ctx := cmp.Or(Current(), &fn.Context{})
	if ctx.Memory != nil {
		Charge(ctx, int(bytes))
		return func() { ctx.Memory.Release(bytes) }
	}
	done, err := unchargedParses.Acquire(cmp.Or(ctx.Context, context.Background()), strconv.Itoa(bits.Len64(uint64(bytes))/3), 1)
	if err != nil {
		interruptIf(ctx.Canceled())
	}
	return done
}
