package plan

import (
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/fn/jsonfn"
)

// This file lets servers instantiate the functions in FROM that are not in the registry.

// rowsFromPrefix starts the name of a ROWS FROM. The name and the number of arguments of each function follow, as
// in "rows from unnest/1 generate_series/2".
const rowsFromPrefix = "rows from "

// RowsFrom returns a call that yields the rows of several calls side by side. It is an intrinsic if all
// their functions can be resolved by name.
func RowsFrom(calls []*Call) *Call {
	var fns []*fn.Func
	var types [][]schema.Type
	var args []Expr
	var names []string
	for _, c := range calls {
		fns, types, args = append(fns, c.Fn), append(types, ExprTypes(c.Args)), append(args, c.Args...)
		if f, _ := ResolveExact(c.Fn.Name, ExprTypes(c.Args), fn.Postgres); f == c.Fn {
			names = append(names, f.Name+"/"+strconv.Itoa(len(c.Args)))
		}
	}
	f := builtins.RowsFrom(fns, types)
	if len(names) == len(calls) {
		f.Name = rowsFromPrefix + strings.Join(names, " ")
	}
	return &Call{Fn: f, Args: args, Typ: f.Ret}
}

// rowsFromIntrinsic instantiates a ROWS FROM from the rest of its name, or returns nil.
func rowsFromIntrinsic(list string, args []schema.Type) *fn.Func {
	var fns []*fn.Func
	var types [][]schema.Type
	for part := range strings.SplitSeq(list, " ") {
		name, count, _ := strings.Cut(part, "/")
		n, err := strconv.Atoi(count)
		if err != nil || n < 0 || n > len(args) {
			return nil
		}
		f, err := ResolveExact(name, args[:n], fn.Postgres)
		if err != nil || f.Eval == nil && f.EvalSet == nil {
			return nil
		}
		fns, types, args = append(fns, f), append(types, args[:n]), args[n:]
	}
	if len(args) > 0 {
		return nil
	}
	f := builtins.RowsFrom(fns, types)
	f.Name = rowsFromPrefix + list
	return f
}

// RecordFunc instantiates json_to_record, json_populate_record or one of their variants for the given
// columns. It returns nil for other functions, and if the arguments do not match.
func RecordFunc(name string, args []schema.Type, cols []fn.SetCol) *fn.Func {
	if len(cols) == 0 || len(args) == 0 || args[0] != schema.JSON && args[0] != schema.JSONB {
		return nil
	}
	f := jsonfn.RecordSet(name, args, cols)
	if _, variant, _ := strings.Cut(name, "_"); variant == "populate_record" || variant == "populate_recordset" {
		f = jsonfn.PopulateRecord(name, args[0], cols)
	}
	if f == nil || !slices.Equal(f.Args, args) {
		return nil
	}
	return f
}

// IsRecordCall reports whether RecordFunc instantiates the function of c.
func IsRecordCall(c *Call) bool { return RecordFunc(c.Fn.Name, ExprTypes(c.Args), c.Fn.SetCols) != nil }

const relabelJSONBName = "as_jsonb"

// RelabelJSONB converts the result of a jsonb-to-text cast back to jsonb, without parsing it. SQL cannot call it.
var RelabelJSONB = func() *fn.Func {
	f := &fn.Func{Name: relabelJSONBName, Args: []schema.Type{schema.Text}, Ret: schema.JSONB, Volatility: fn.Immutable}
	f.Eval = fn.Rowwise(f, func(c *fn.Call, i int) error { return c.PutBytes(c.Bytes(0, i)) })
	return f
}()
