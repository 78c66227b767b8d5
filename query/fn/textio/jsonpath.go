package textio

import (
	"math"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/regex"
)

// JSONPath is a parsed SQL/JSON path (ISO/IEC 9075-2, with PostgreSQL's extensions). A value of type
// jsonpath is stored as its canonical text. A JSONPath is immutable.
type JSONPath struct {
	Strict bool
	Root   *PathStep
}

// PathOp is the kind of a PathStep.
type PathOp uint8

// The kinds of steps, with the fields of PathStep that they use.
const (
	PathRoot       PathOp = iota // $
	PathCurrent                  // @
	PathLast                     // last
	PathLiteral                  // Text is JSON
	PathVariable                 // $Text
	PathMember                   // .Text
	PathMembers                  // .*
	PathElements                 // [*]
	PathSubscripts               // [Args[0] to Args[1], Args[2] to Args[3], …]; an upper bound may be nil
	PathDescend                  // .**{MinLevel to MaxLevel}
	PathMethod                   // .Text(Args)
	PathFilter                   // ? (Args[0])
	PathSign                     // Text Args[0]
	PathArithmetic               // Args[0] Text Args[1]

	// The remaining kinds are predicates.

	PathCompare    // Args[0] Text Args[1]
	PathStartsWith // Args[0] starts with Args[1]
	PathLikeRegex  // Args[0] like_regex Args[1] flag Text, compiled in Regexp
	PathAnd        // Args[0] && Args[1]
	PathOr         // Args[0] || Args[1]
	PathNot        // !(Args[0])
	PathIsUnknown  // (Args[0]) is unknown
	PathExists     // exists (Args[0])
)

// LastLevel is the level "last" of PathDescend.
const LastLevel = math.MaxInt32

// PathStep maps an item to a sequence of items. Next, if not nil, is applied to each of them.
type PathStep struct {
	Op                 PathOp
	Text               string
	Args               []*PathStep
	MinLevel, MaxLevel int
	Regexp             *regex.Regexp
	Next               *PathStep
}

// isPredicate reports whether the chain that starts at s yields a truth value instead of items.
func (s *PathStep) isPredicate() bool { return s.Op >= PathCompare && s.Next == nil }

// The precedence levels of path operators, from the weakest.
const (
	precedenceOr = iota
	precedenceAnd
	precedenceCompare
	precedenceAdd
	precedenceMultiply
	precedenceSign
	precedencePrimary
)

func (s *PathStep) precedence() int {
	switch s.Op {
	case PathOr:
		return precedenceOr
	case PathAnd:
		return precedenceAnd
	case PathCompare, PathStartsWith:
		return precedenceCompare
	case PathArithmetic:
		if s.Text == "+" || s.Text == "-" {
			return precedenceAdd
		}
		return precedenceMultiply
	case PathSign:
		return precedenceSign
	}
	return precedencePrimary
}

// isNumber reports whether s is a numeric literal.
func (s *PathStep) isNumber() bool {
	return s.Op == PathLiteral && JSONKind([]byte(s.Text)) == "number"
}

// parseJSONPath is the input function of jsonpath. It returns the canonical text.
func parseJSONPath(ctx *fn.Context, s string) ([]byte, error) {
	p, err := CompileJSONPath(ctx, s)
	if err != nil {
		return nil, err
	}
	var text []byte
	if p.Strict {
		text = []byte("strict ")
	}
	return p.Root.appendChain(text, true), nil
}

// appendChain prints s and its successors. If enclose is true, an operator gets parentheses.
func (s *PathStep) appendChain(dst []byte, enclose bool) []byte {
	isOperator := s.precedence() < precedencePrimary || s.Op == PathLikeRegex
	if enclose && isOperator || s.Next != nil && (s.Op >= PathSign || s.isNumber()) {
		dst = append(s.appendStep(append(dst, '(')), ')')
	} else {
		dst = s.appendStep(dst)
	}
	for s = s.Next; s != nil; s = s.Next {
		dst = s.appendStep(dst)
	}
	return dst
}

func (s *PathStep) appendStep(dst []byte) []byte {
	operand := func(dst []byte, k int) []byte {
		return s.Args[k].appendChain(dst, s.Args[k].precedence() <= s.precedence())
	}
	around := func(before, after string) []byte {
		return append(s.Args[0].appendChain(append(dst, before...), false), after...)
	}
	switch s.Op {
	case PathVariable:
		return jsonb.AppendString(append(dst, '$'), s.Text)
	case PathMember:
		return jsonb.AppendString(append(dst, '.'), s.Text)
	case PathSubscripts:
		for k, bound := range s.Args {
			switch {
			case k == 0:
				dst = bound.appendChain(append(dst, '['), false)
			case k%2 == 0:
				dst = bound.appendChain(append(dst, ','), false)
			case bound != nil:
				dst = bound.appendChain(append(dst, " to "...), false)
			}
		}
		return append(dst, ']')
	case PathDescend:
		return append(dst, ".**"+s.levels()...)
	case PathMethod:
		dst = append(dst, "."+s.Text+"("...)
		for k, arg := range s.Args {
			if k > 0 {
				dst = append(dst, ',')
			}
			dst = append(dst, arg.Text...)
		}
		return append(dst, ')')
	case PathFilter:
		return around("?(", ")")
	case PathNot:
		return around("!(", ")")
	case PathIsUnknown:
		return around("(", ") is unknown")
	case PathExists:
		return around("exists (", ")")
	case PathSign:
		return operand(append(dst, s.Text...), 0)
	case PathLikeRegex:
		if dst = append(operand(dst, 0), " like_regex "+s.Args[1].Text...); s.Text != "" {
			dst = append(dst, ` flag "`+s.Text+`"`...)
		}
		return dst
	case PathArithmetic, PathCompare, PathStartsWith, PathAnd, PathOr:
		return operand(append(operand(dst, 0), " "+s.Text+" "...), 1)
	}
	return append(dst, s.Text...)
}

// levels prints the bounds of PathDescend.
func (s *PathStep) levels() string {
	level := func(n int) string {
		if n == LastLevel {
			return "last"
		}
		return strconv.Itoa(n)
	}
	switch {
	case s.MinLevel == 0 && s.MaxLevel == LastLevel:
		return ""
	case s.MinLevel == s.MaxLevel:
		return "{" + level(s.MinLevel) + "}"
	}
	return "{" + level(s.MinLevel) + " to " + level(s.MaxLevel) + "}"
}
