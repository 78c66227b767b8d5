package textfn

import (
	"bytes"
	"regexp/syntax"

	"github.com/alluviumdb/alluvium/query/regex"
)

// Needle returns the substring of a case-sensitive pattern of the form '%substring%'. The result is empty
// for all other patterns, including those whose substring has the wildcard _.
func (p *LikePattern) Needle() []byte {
	if p.fold || len(p.parts) != 3 || len(p.parts[0].text) > 0 || len(p.parts[2].text) > 0 || p.parts[1].wild != nil {
		return nil
	}
	return p.parts[1].text
}

// Literals describes the literal parts of a regular expression, for filters that can avoid running
// it.
type Literals struct {
	// Prefix is a prefix of every matching string. If PrefixOnly is true, every string with that
	// prefix matches.
	Prefix     []byte
	PrefixOnly bool
	// Needle is set if the whole expression is a literal, so that matching is a substring search.
	Needle []byte
}

// RegexpLiterals extracts the literals of re. It only recognizes simple cases, and otherwise
// returns the zero value.
func RegexpLiterals(re *regex.Regexp) Literals {
	tree, err := syntax.Parse(re.GoSyntax(), syntax.Perl)
	if err != nil {
		return Literals{}
	}
	tree = tree.Simplify()
	if text, ok := literal(tree); ok {
		return Literals{Needle: text}
	}
	if tree.Op != syntax.OpConcat || len(tree.Sub) < 2 || tree.Sub[0].Op != syntax.OpBeginText {
		return Literals{}
	}
	text, ok := literal(tree.Sub[1])
	if !ok {
		return Literals{}
	}
	return Literals{Prefix: text, PrefixOnly: len(tree.Sub) == 2}
}

func literal(tree *syntax.Regexp) ([]byte, bool) {
	if tree.Op != syntax.OpLiteral || tree.Flags&syntax.FoldCase != 0 {
		return nil, false
	}
	text := []byte(string(tree.Rune))
	// U+FFFD also matches invalid UTF-8, which a byte search would miss.
	return text, !bytes.ContainsRune(text, '\uFFFD')
}
