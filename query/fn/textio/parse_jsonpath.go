package textio

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/internal/ascii"
	"github.com/alluviumdb/alluvium/query/regex"
)

// MaxJSONPathBytes bounds the text of a jsonpath, and with it the depth of the recursion that parses,
// prints and evaluates the path, except for .**.
const MaxJSONPathBytes = 32 << 10

// CompileJSONPath parses a jsonpath. It fails with 54001 if the path is too long and with 42601
// if the path is malformed. ctx may be nil.
func CompileJSONPath(ctx *fn.Context, s string) (*JSONPath, error) {
	return fn.Compile(ctx, func() (*JSONPath, error) { return compileJSONPath(s) })
}

func compileJSONPath(s string) (*JSONPath, error) {
	p := pathParser{in: s, rest: s}
	p.grow(len(s))
	p.advance()
	path := &JSONPath{Strict: !p.take("lax") && p.take("strict")}
	if path.Root = p.binary(precedenceOr); p.token.kind != pathEnd {
		p.unexpected()
	}
	return path, p.err
}

type pathTokenKind uint8

const (
	pathEnd pathTokenKind = iota
	pathSymbol
	pathWord
	pathString
	pathNumber
	pathVariable
)

type pathToken struct {
	kind pathTokenKind
	text string // without quotes and escapes
}

// pathParser is a recursive-descent parser with one token of lookahead. After the first error, it
// sees only the end of the input, so its methods need not check for errors.
type pathParser struct {
	in, rest string
	token    pathToken
	patterns regex.Compiler
	size     int // bytes of the path with its numbers written out
	// filters and subscripts count the enclosing constructs that define @ and last.
	filters, subscripts int
	err                 error
}

func (p *pathParser) fail(err error) {
	if p.err == nil {
		p.err = err
	}
	p.rest, p.token = "", pathToken{}
}

func (p *pathParser) invalid(detail string, args ...any) {
	p.fail(sqlerr.New(sqlerr.SyntaxError, "invalid input syntax for type jsonpath: %q", p.in).WithDetail(detail, args...))
}

func (p *pathParser) unexpected() {
	if p.token.kind == pathEnd {
		p.invalid("The path ends unexpectedly.")
	} else {
		p.invalid("Unexpected %q.", p.token.text)
	}
}

func (p *pathParser) grow(bytes int) {
	if p.size += bytes; p.size > MaxJSONPathBytes {
		p.fail(sqlerr.New(sqlerr.StatementTooComplex, "jsonpath expression is too long").
			WithDetail("A jsonpath expression can have at most %d bytes.", MaxJSONPathBytes))
	}
}

const (
	pathBlanks     = " \t\n\r\f"
	pathDelimiters = `?%$.[]{}()|&!=<>@#,*:-+/"` + pathBlanks
)

var (
	pathDigraphs      = []string{"&&", "||", "==", "!=", "<>", "<=", ">=", "**"}
	pathNumberPattern = regexp.MustCompile(`^((0|[1-9]\d*)(\.\d*)?|\.\d+)([eE][+-]?\d+)?`)
	pathCodePattern   = regexp.MustCompile(`^(x[[:xdigit:]]{2}|u[[:xdigit:]]{4}|u\{[[:xdigit:]]{1,6}\})`)
)

// advance reads the next token and returns the previous one.
func (p *pathParser) advance() pathToken {
	previous := p.token
	p.rest = strings.TrimLeft(p.rest, pathBlanks)
	for strings.HasPrefix(p.rest, "/*") {
		_, after, closed := strings.Cut(p.rest[2:], "*/")
		if p.rest = strings.TrimLeft(after, pathBlanks); !closed {
			p.invalid("A comment is not closed.")
		}
	}
	if p.token = p.scan(); p.err != nil {
		p.token = pathToken{}
	}
	return previous
}

func (p *pathParser) scan() pathToken {
	s := p.rest
	inWord := func(at int) bool { return at < len(s) && strings.IndexByte(pathDelimiters, s[at]) < 0 }
	switch {
	case s == "":
		return pathToken{}
	case s[0] == '"':
		return pathToken{pathString, p.quoted()}
	case strings.HasPrefix(s, `$"`):
		p.rest = s[1:]
		return pathToken{pathVariable, p.quoted()}
	case s[0] == '$' && inWord(1):
		p.rest = s[1:]
		return pathToken{pathVariable, p.textUntil(pathDelimiters)}
	case ascii.IsDigit(s[0]) || s[0] == '.' && len(s) > 1 && ascii.IsDigit(s[1]):
		number := pathNumberPattern.FindString(s)
		if p.rest = s[len(number):]; inWord(len(number)) {
			p.invalid("The number %s is followed by other characters.", number)
		}
		return pathToken{pathNumber, number}
	case inWord(0):
		return pathToken{pathWord, p.textUntil(pathDelimiters)}
	}
	size := 1
	if len(s) > 1 && slices.Contains(pathDigraphs, s[:2]) {
		size = 2
	}
	p.rest = s[size:]
	return pathToken{pathSymbol, s[:size]}
}

func (p *pathParser) quoted() string {
	p.rest = p.rest[1:]
	text := p.textUntil(`"`)
	var closed bool
	if p.rest, closed = strings.CutPrefix(p.rest, `"`); !closed {
		p.invalid("A string is not closed.")
	}
	return text
}

// textUntil decodes the input up to the first unescaped byte that is in delimiters.
func (p *pathParser) textUntil(delimiters string) string {
	var text []byte
	for p.rest != "" && strings.IndexByte(delimiters, p.rest[0]) < 0 {
		c := p.rest[0]
		switch p.rest = p.rest[1:]; {
		case c != '\\':
			text = append(text, c)
		case p.rest == "":
			p.invalid("The path ends with a backslash.")
		case p.rest[0] == 'u' || p.rest[0] == 'x':
			text = utf8.AppendRune(text, p.escapedRune())
		default:
			c, p.rest = p.rest[0], p.rest[1:]
			if k := strings.IndexByte("bfnrtv", c); k >= 0 {
				c = "\b\f\n\r\t\v"[k]
			}
			text = append(text, c)
		}
	}
	return string(text)
}

// escapedRune reads what follows the backslash of \xNN, \uNNNN, \u{N…} or a surrogate pair.
func (p *pathParser) escapedRune() rune {
	code := func() rune {
		escape := pathCodePattern.FindString(p.rest)
		p.rest = p.rest[len(escape):]
		n, err := strconv.ParseInt(strings.Trim(escape, "xu{}"), 16, 32)
		if err != nil {
			p.invalid("An escape sequence is invalid.")
		}
		return rune(n)
	}
	c := code()
	if utf16.IsSurrogate(c) && strings.HasPrefix(p.rest, `\u`) {
		p.rest = p.rest[1:]
		if pair := utf16.DecodeRune(c, code()); pair != utf8.RuneError {
			c = pair
		}
	}
	if c == 0 {
		p.fail(JSONBError(nil, jsonb.ErrNUL))
	} else if !utf8.ValidRune(c) {
		p.fail(JSONBError(nil, jsonb.ErrSurrogate))
	}
	return c
}

// take consumes the next token if it is the given symbol or keyword.
func (p *pathParser) take(text string) bool {
	found := (p.token.kind == pathSymbol || p.token.kind == pathWord) && strings.EqualFold(p.token.text, text)
	if found {
		p.advance()
	}
	return found
}

func (p *pathParser) expect(text string) {
	if !p.take(text) {
		p.unexpected()
	}
}

func (p *pathParser) expectKind(kind pathTokenKind) string {
	if p.token.kind != kind {
		p.unexpected()
	}
	return p.advance().text
}

// operator returns a step whose operands must be predicates for a logical operator or a filter, and
// expressions otherwise.
func (p *pathParser) operator(op PathOp, text string, operands ...*PathStep) *PathStep {
	logical := op == PathAnd || op == PathOr || op == PathNot || op == PathIsUnknown || op == PathFilter
	for _, operand := range operands {
		switch {
		case operand == nil || operand.isPredicate() == logical:
		case logical:
			p.invalid("An expression appears in place of a predicate.")
		default:
			p.invalid("A predicate appears in place of an expression.")
		}
	}
	return &PathStep{Op: op, Text: text, Args: operands}
}

var pathOperators = map[string]PathOp{
	"||": PathOr, "&&": PathAnd, "==": PathCompare, "!=": PathCompare, "<>": PathCompare, "<": PathCompare, "<=": PathCompare,
	">": PathCompare, ">=": PathCompare, "+": PathArithmetic, "-": PathArithmetic, "*": PathArithmetic, "/": PathArithmetic, "%": PathArithmetic,
}

// binary parses an expression or predicate whose operators have at least the given precedence.
func (p *pathParser) binary(least int) *PathStep {
	left := p.unary()
	for {
		op, isOperator := pathOperators[p.token.text]
		next := PathStep{Op: op, Text: strings.Replace(p.token.text, "<>", "!=", 1)}
		switch {
		case isOperator && p.token.kind == pathSymbol && next.precedence() >= least:
			p.advance()
			left = p.operator(op, next.Text, left, p.binary(next.precedence()+1))
		case least <= precedenceCompare && p.take("starts"):
			if p.expect("with"); p.token.kind != pathString && p.token.kind != pathVariable {
				p.unexpected()
			}
			left = p.operator(PathStartsWith, "starts with", left, p.primary())
		case least <= precedenceCompare && p.take("like_regex"):
			left = p.likeRegex(left)
		default:
			return left
		}
	}
}

// likeRegex parses the pattern and the XQuery flags of like_regex.
func (p *pathParser) likeRegex(operand *PathStep) *PathStep {
	pattern, flags := p.expectKind(pathString), ""
	if p.take("flag") {
		flags = p.expectKind(pathString)
	}
	if strings.Trim(flags, "ismxq") != "" {
		p.invalid("The flags %q of like_regex are not valid.", flags)
	}
	s := p.operator(PathLikeRegex, "", operand, stringLiteral(pattern))
	has := func(flag string) bool { return strings.Contains(flags, flag) }
	for flag := range strings.SplitSeq("ismxq", "") {
		if has(flag) {
			s.Text += flag
		}
	}
	var options string
	switch {
	case has("q"):
		options = "q"
	case has("x"):
		p.fail(sqlerr.Unsupported(`the flag "x" of like_regex`))
	case has("s") && has("m"):
		options = "w"
	case has("m"):
		options = "n"
	case !has("s"):
		options = "p"
	}
	if has("i") {
		options += "i"
	}
	var err error
	if s.Regexp, err = p.patterns.Compile(pattern, options); err != nil {
		p.fail(err)
	}
	return s
}

func stringLiteral(s string) *PathStep {
	return &PathStep{Op: PathLiteral, Text: string(jsonb.AppendString(nil, s))}
}

func (p *pathParser) unary() *PathStep {
	switch sign := p.token.text; {
	case p.take("!"):
		if p.take("exists") {
			return p.operator(PathNot, "", p.operator(PathExists, "", p.parenthesized()))
		}
		return p.operator(PathNot, "", p.parenthesized())
	case p.take("exists"):
		return p.operator(PathExists, "", p.parenthesized())
	case p.take("+"), p.take("-"):
		operand := p.unary()
		if !operand.isNumber() || operand.Next != nil {
			return p.operator(PathSign, sign, operand)
		}
		if digits, negative := strings.CutPrefix(operand.Text, "-"); sign == "-" && negative {
			operand.Text = digits
		} else if sign == "-" && strings.Trim(digits, "0.") != "" {
			operand.Text = "-" + digits
		}
		return operand
	}
	first := p.primary()
	if p.take("is") {
		p.expect("unknown")
		return p.operator(PathIsUnknown, "", first)
	}
	last := first
	for last.Next != nil {
		last = last.Next
	}
	for ; last != nil; last = last.Next {
		last.Next = p.accessor()
	}
	return first
}

func (p *pathParser) parenthesized() *PathStep {
	p.expect("(")
	defer p.expect(")")
	return p.binary(precedenceOr)
}

func (p *pathParser) primary() *PathStep {
	switch t := p.token; {
	case t == pathToken{pathSymbol, "("}:
		return p.parenthesized()
	case t.kind == pathString:
		return stringLiteral(p.advance().text)
	case t.kind == pathVariable:
		return &PathStep{Op: PathVariable, Text: p.advance().text}
	case t.kind == pathNumber:
		n, err := column.ParseNumeric(p.advance().text)
		if err != nil {
			p.fail(JSONBError(nil, jsonb.ErrNumberRange))
			break
		}
		text := n.String()
		p.grow(len(text) - len(t.text))
		return &PathStep{Op: PathLiteral, Text: text}
	case t.text == "true" || t.text == "false" || t.text == "null":
		return &PathStep{Op: PathLiteral, Text: p.advance().text}
	case p.take("@"):
		if p.filters == 0 {
			p.invalid("@ is allowed only in filters.")
		}
		return &PathStep{Op: PathCurrent, Text: "@"}
	case p.take("last"):
		if p.subscripts == 0 {
			p.invalid("LAST is allowed only in array subscripts.")
		}
		return &PathStep{Op: PathLast, Text: "last"}
	}
	p.expect("$")
	return &PathStep{Op: PathRoot, Text: "$"}
}

// accessor parses a step that follows a primary. It returns nil if there is none.
func (p *pathParser) accessor() *PathStep {
	switch {
	case p.take("?"):
		p.filters++
		defer func() { p.filters-- }()
		return p.operator(PathFilter, "", p.parenthesized())
	case p.take("["):
		defer p.expect("]")
		if p.take("*") {
			return &PathStep{Op: PathElements, Text: "[*]"}
		}
		return p.subscriptList()
	case !p.take("."):
		return nil
	case p.take("*"):
		return &PathStep{Op: PathMembers, Text: ".*"}
	case p.take("**"):
		s := &PathStep{Op: PathDescend, MaxLevel: LastLevel}
		if p.take("{") {
			s.MinLevel = p.level()
			if s.MaxLevel = s.MinLevel; p.take("to") {
				s.MaxLevel = p.level()
			}
			p.expect("}")
		}
		return s
	case p.token.kind == pathString:
		return &PathStep{Op: PathMember, Text: p.advance().text}
	}
	name := p.expectKind(pathWord)
	if p.take("(") {
		return p.method(strings.ToLower(name))
	}
	return &PathStep{Op: PathMember, Text: name}
}

func (p *pathParser) subscriptList() *PathStep {
	p.subscripts++
	var bounds []*PathStep
	for more := true; more; more = p.take(",") {
		if bounds = append(bounds, p.binary(precedenceAdd), nil); p.take("to") {
			bounds[len(bounds)-1] = p.binary(precedenceAdd)
		}
	}
	p.subscripts--
	return p.operator(PathSubscripts, "", bounds...)
}

func (p *pathParser) level() int {
	if p.take("last") {
		return LastLevel
	}
	n, err := strconv.ParseInt(p.expectKind(pathNumber), 10, 32)
	if err != nil {
		p.invalid("A nesting level must be an integer.")
	}
	return int(n)
}

// pathMethods maps each item method to the number of its optional arguments. The argument of
// datetime is a string, and all others are integers.
var pathMethods = map[string]int{
	"abs": 0, "bigint": 0, "boolean": 0, "ceiling": 0, "date": 0, "datetime": 1, "decimal": 2, "double": 0, "floor": 0, "integer": 0,
	"keyvalue": 0, "number": 0, "size": 0, "string": 0, "time": 1, "time_tz": 1, "timestamp": 1, "timestamp_tz": 1, "type": 0,
}

// method parses the arguments of an item method after the opening parenthesis.
func (p *pathParser) method(name string) *PathStep {
	most, known := pathMethods[name]
	if !known {
		p.invalid("The item method .%s() does not exist.", name)
	}
	s := &PathStep{Op: PathMethod, Text: name}
	for len(s.Args) < most && p.token != (pathToken{pathSymbol, ")"}) {
		if len(s.Args) > 0 {
			p.expect(",")
		}
		if name == "datetime" {
			s.Args = append(s.Args, stringLiteral(p.expectKind(pathString)))
			continue
		}
		arg := p.unary()
		if _, err := strconv.ParseInt(arg.Text, 10, 32); err != nil || arg.Op != PathLiteral || arg.Next != nil {
			p.invalid("The arguments of .%s() must be integers.", name)
		}
		s.Args = append(s.Args, arg)
	}
	p.expect(")")
	return s
}
