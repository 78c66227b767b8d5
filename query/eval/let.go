package eval

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
)

// let evaluates a value once and then a body that may read it any number of times. The body is
// evaluated for a subset of the same rows, so the value's vector can be shared as it is.
type let struct {
	value, body node
	variable    *variable
}

// variable holds the value of a let while its body is evaluated.
type variable struct {
	id     *plan.Variable
	outer  *variable // variable of the enclosing let
	vector *column.Vector
}

func compileLet(e *plan.Let, h scope) (node, error) {
	value, err := compile(e.Value, h)
	if err != nil {
		return nil, err
	}
	h.variables = &variable{id: e.Var, outer: h.variables}
	body, err := compile(e.Body, h)
	return &let{value: value, body: body, variable: h.variables}, err
}

func compileVariable(e *plan.Variable, h scope) (node, error) {
	for v := h.variables; v != nil; v = v.outer {
		if v.id == e {
			return v, nil
		}
	}
	return nil, errors.New("eval: a variable is referenced outside its scope")
}

func (x *let) eval(fr *frame) (*column.Vector, error) {
	var err error
	if x.variable.vector, err = x.value.eval(fr); err != nil {
		return nil, err
	}
	return x.body.eval(fr)
}

func (x *variable) eval(*frame) (*column.Vector, error) { return x.vector, nil }
