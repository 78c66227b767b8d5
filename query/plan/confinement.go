package plan

import "strings"

// Confinement describes a statement whose caller did not write it and may see only its result, although the session
// can read more. Examples are an endpoint whose token fixes a parameter, and a panel behind a dashboard link. The
// statement's own predicates may then be all that hides other rows.
//
// The zero value is for an ordinary statement. The type is comparable, so that it can be part of a cache key.
type Confinement struct {
	Enabled bool
	// origins has one of the following bytes for each parameter that the request supplies.
	origins string
}

const (
	fromCaller = 'c'
	fromToken  = 't'
)

// NewConfinement returns the confinement of a statement with len(fixed) parameters. fixed[i] is true if the caller
// cannot choose the value of parameter i+1.
func NewConfinement(fixed []bool) Confinement {
	origins := make([]byte, len(fixed))
	for i, isFixed := range fixed {
		if origins[i] = fromCaller; isFixed {
			origins[i] = fromToken
		}
	}
	return Confinement{Enabled: true, origins: string(origins)}
}

// HasFree reports whether the caller chooses any parameter.
func (c Confinement) HasFree() bool { return strings.ContainsRune(c.origins, fromCaller) }

// Fixed returns the numbers of the parameters that the caller's token fixes.
func (c Confinement) Fixed() (numbers []int) {
	for i, origin := range c.origins {
		if origin == fromToken {
			numbers = append(numbers, i+1)
		}
	}
	return numbers
}

// IsFixed reports whether e is a parameter that the caller's token fixes.
func (c Confinement) IsFixed(e Expr) bool { return c.hasOrigin(e, fromToken) }

// IsFree reports whether e is a parameter that the caller chooses. A parameter that stands for a literal of the
// statement is neither fixed nor free.
func (c Confinement) IsFree(e Expr) bool { return c.hasOrigin(e, fromCaller) }

func (c Confinement) hasOrigin(e Expr, origin byte) bool {
	p, ok := e.(*Param)
	return ok && p.N <= len(c.origins) && c.origins[p.N-1] == origin
}
