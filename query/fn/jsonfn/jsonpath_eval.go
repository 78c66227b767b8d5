package jsonfn

import (
	"bytes"
	"cmp"
	"errors"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// The SQLSTATEs of SQL/JSON path errors.
const (
	codeInvalidDatetime   = "22031"
	codeInvalidSubscript  = "22033"
	codeNonNumericItem    = "22036"
	codeSingletonRequired = "22038"
	codeArrayNotFound     = "22039"
	codeMemberNotFound    = "2203A"
	codeNumberNotFound    = "2203B"
	codeObjectNotFound    = "2203C"
)

// isDataError reports whether err is caused by the document. Such an error makes a predicate unknown,
// and silent mode suppresses it. Other errors, such as cancellation, always end the statement.
func isDataError(err error) bool { return err != nil && strings.HasPrefix(sqlerr.Code(err), "22") }

// item is an SQL/JSON item: a part of a document, or a computed value.
type item struct {
	text []byte // canonical jsonb, so members are in jsonb's order
	key  []byte // the quoted key, if the item is the value of an object member
	// children caches the elements or member values. Only the containers that a path enters are split.
	// A copy of a container must share them, because they are charged once for the document.
	children []item
	datetime *datetime // set by .datetime() and related methods; text is then a JSON string
}

func numberItem(n column.Numeric) *item { return &item{text: []byte(n.String())} }

func integerItem(n int) *item { return &item{text: strconv.AppendInt(nil, int64(n), 10)} }

func stringItem(s string) *item { return &item{text: jsonb.AppendString(nil, s)} }

// kind returns the name that .type() reports.
func (it *item) kind() string {
	if it.datetime != nil {
		return it.datetime.kind.String()
	}
	return textio.JSONKind(it.text)
}

// split returns the elements of an array or the member values of an object.
func (it *item) split() []item {
	if it.children == nil {
		add := func(key, value []byte) bool {
			it.children = append(it.children, item{text: value, key: key})
			return true
		}
		jsontext.EachMember(it.text, add)
		jsontext.EachItem(it.text, func(value []byte) bool { return add(nil, value) })
	}
	return it.children
}

// member returns the value of a key in an object, or nil.
func (it *item) member(key string) *item {
	for k := range it.split() {
		if string(jsontext.Unquote(it.children[k].key)) == key {
			return &it.children[k]
		}
	}
	return nil
}

func (it *item) number() (column.Numeric, error) {
	n, err := column.ParseNumeric(string(it.text))
	if err != nil {
		return n, errNumericOverflow()
	}
	return n, nil
}

func errNumericOverflow() error {
	return sqlerr.New(sqlerr.NumericOutOfRange, "value overflows numeric format")
}

// pathEvaluator evaluates a jsonpath on one document, with PostgreSQL's semantics. Steps pass their
// items on one at a time, so only operands and results are held in memory.
type pathEvaluator struct {
	pathOptions
	call       *fn.Call
	path       *textio.JSONPath
	root, vars *item
	silent     bool

	current *item // the value of @
	last    int   // the value of last
	// lenient is true if an accessor that does not fit its item yields nothing instead of an error. This
	// holds in lax mode, and in strict mode after .**.
	lenient bool
	// inPredicate is true while the operands of a predicate are evaluated. A data error then makes the
	// predicate unknown instead of ending the statement.
	inPredicate bool
	// foreignObjects counts the objects outside the document to which .keyvalue() has given an id.
	foreignObjects int
	// depth is the number of running steps, plus the levels that those of type .** have entered. The statement
	// has been charged for the stack of chargedDepth.
	depth, chargedDepth int
	// held is the size in bytes of the sequences and computed items in use. reserved is the part of its
	// peak that has been charged to the statement.
	held, reserved int
}

// emitFunc receives the items of a sequence.
type emitFunc func(*item) error

// collect returns the sequence of a chain of steps, up to the first error. If unwrap is true, lax mode
// replaces each array by its elements.
func (e *pathEvaluator) collect(s *textio.PathStep, it *item, unwrap bool) (items []*item, err error) {
	const itemBytes = 96
	add := func(it *item) error {
		items = append(items, it)
		return e.hold(itemBytes + len(it.text))
	}
	err = e.eval(s, it, func(it *item) error {
		if unwrap {
			return e.unwrap(it, add)
		}
		return add(it)
	})
	return items, err
}

func (e *pathEvaluator) hold(bytes int) error {
	if e.held += bytes; e.held-e.reserved <= fn.SmallBytes {
		return nil
	}
	more := e.held - e.reserved
	e.reserved = e.held
	return e.call.Reserve(more)
}

// emitComputed emits an item that has its own text, which stays in memory while all later steps run.
func (e *pathEvaluator) emitComputed(it *item, emit emitFunc) error {
	defer func() { e.held -= len(it.text) }()
	if err := e.hold(len(it.text)); err != nil {
		return err
	}
	return emit(it)
}

// releaseTo ends the use of the sequences that were collected since e.held had the given value.
func (e *pathEvaluator) releaseTo(held int) { e.held = held }

var errFound = errors.New("the sequence is not empty")

// exists reports whether a chain of steps yields an item. Strict mode reads the whole sequence,
// because it must report any error.
func (e *pathEvaluator) exists(s *textio.PathStep, it *item) (found bool, err error) {
	if s.Op == textio.PathSign && s.Next == nil && !e.path.Strict { // PostgreSQL skips the other operands here
		operands, err := e.collect(s.Args[0], it, true)
		return slices.ContainsFunc(operands, func(it *item) bool { return it.kind() == "number" }), err
	}
	err = e.eval(s, it, func(*item) error {
		if found = true; e.path.Strict {
			return nil
		}
		return errFound
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	return found, err
}

// unwrap emits the elements of an array in lax mode, and otherwise the item itself.
func (e *pathEvaluator) unwrap(it *item, emit emitFunc) error {
	if e.path.Strict || it.kind() != "array" {
		return emit(it)
	}
	return e.each(it.split(), emit)
}

func (e *pathEvaluator) each(items []item, emit emitFunc) error {
	for k := range items {
		if err := e.call.CountSteps(1); err != nil {
			return err
		}
		if err := emit(&items[k]); err != nil {
			return err
		}
	}
	return nil
}

// mismatch returns the error for an accessor that does not fit its item, or nil if it is ignored.
func (e *pathEvaluator) mismatch(code, format string, args ...any) error {
	if e.lenient {
		return nil
	}
	return sqlerr.New(code, format, args...)
}

const (
	// maxDepth limits pathEvaluator.depth, because a stack overflow ends the process. Each nested filter can
	// start again at $, so the depth of the document is not a limit.
	maxDepth = 12_000
	// stackBytesPerLevel estimates the stack of one level. It is charged for levelsPerCharge levels at a time.
	stackBytesPerLevel, levelsPerCharge = 1 << 10, 256
)

// enter begins a level of recursion. The caller must call leave, even after an error.
func (e *pathEvaluator) enter() error {
	switch e.depth++; {
	case e.depth > maxDepth:
		return sqlerr.New(sqlerr.StatementTooComplex, "jsonpath descends more than %d levels deep", maxDepth)
	case e.depth < e.chargedDepth+levelsPerCharge:
		return nil
	}
	e.chargedDepth = e.depth
	return e.call.Reserve(levelsPerCharge * stackBytesPerLevel)
}

func (e *pathEvaluator) leave() { e.depth-- }

// eval applies s and its successors to an item.
func (e *pathEvaluator) eval(s *textio.PathStep, it *item, emit emitFunc) error {
	if s == nil {
		return emit(it)
	}
	defer e.leave()
	if err := cmp.Or(e.enter(), e.call.CountSteps(1+len(it.text)/16)); err != nil {
		return err
	}
	next := func(it *item) error { return e.eval(s.Next, it, emit) }
	switch s.Op {
	case textio.PathRoot:
		return next(e.root)
	case textio.PathCurrent:
		return next(e.current)
	case textio.PathLast:
		return next(integerItem(e.last))
	case textio.PathLiteral:
		return next(&item{text: []byte(s.Text)})
	case textio.PathVariable:
		return e.variable(s.Text, next)
	case textio.PathMember:
		return e.unwrap(it, func(it *item) error { return e.member(s.Text, it, next) })
	case textio.PathMembers:
		return e.unwrap(it, func(it *item) error {
			if it.kind() != "object" {
				return e.mismatch(codeObjectNotFound, "jsonpath wildcard member accessor can only be applied to an object")
			}
			return e.each(it.split(), next)
		})
	case textio.PathElements, textio.PathSubscripts:
		return e.elements(s, it, next)
	case textio.PathDescend:
		defer func(before bool) { e.lenient = before }(e.lenient)
		e.lenient = true
		return e.descend(s, it, 0, next)
	case textio.PathMethod:
		return e.method(s, it, next)
	case textio.PathFilter:
		return e.unwrap(it, func(it *item) error { return e.filter(s.Args[0], it, next) })
	case textio.PathSign:
		return e.sign(s, it, next)
	case textio.PathArithmetic:
		result, err := e.arithmetic(s, it)
		if err != nil {
			return err
		}
		return e.emitComputed(result, next)
	}
	t, err := e.test(s, it)
	if err != nil {
		return err
	}
	return next(t.item())
}

func (e *pathEvaluator) variable(name string, emit emitFunc) error {
	if e.operator {
		return emit(isUnknown.item())
	}
	if err := e.call.CountSteps(len(e.vars.text) / 16); err != nil {
		return err
	}
	if value := e.vars.member(name); value != nil {
		return emit(value)
	}
	return sqlerr.New(sqlerr.UndefinedObject, "could not find jsonpath variable %q", name)
}

func (e *pathEvaluator) member(key string, it *item, emit emitFunc) error {
	if it.kind() != "object" {
		return e.mismatch(codeMemberNotFound, "jsonpath member accessor can only be applied to an object")
	}
	if value := it.member(key); value != nil {
		return emit(value)
	}
	return e.mismatch(codeMemberNotFound, "JSON object does not contain key %q", key)
}

// elements evaluates [*] or a list of subscripts. Lax mode treats any other item as an array of one.
func (e *pathEvaluator) elements(s *textio.PathStep, it *item, emit emitFunc) error {
	var elements []item
	switch {
	case it.kind() == "array":
		elements = it.split()
	case e.path.Strict:
		return e.mismatch(codeArrayNotFound, "jsonpath array accessor can only be applied to an array")
	default:
		it.split() // see item.children
		elements = []item{*it}
	}
	if s.Op == textio.PathElements {
		return e.each(elements, emit)
	}
	last := len(elements) - 1
	for k := 0; k < len(s.Args); k += 2 {
		from, err := e.subscript(s.Args[k], it, last)
		to := from
		if err == nil && s.Args[k+1] != nil {
			to, err = e.subscript(s.Args[k+1], it, last)
		}
		if err == nil && (from < 0 || from > to || to > last) {
			err = e.mismatch(codeInvalidSubscript, "jsonpath array subscript is out of bounds")
		}
		if from, to = max(from, 0), min(to, last); err == nil && from <= to {
			err = e.each(elements[from:to+1], emit)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// subscript evaluates an array index, and truncates its fraction.
func (e *pathEvaluator) subscript(s *textio.PathStep, it *item, last int) (int, error) {
	defer e.releaseTo(e.held)
	defer func(outer int) { e.last = outer }(e.last)
	e.last = last
	items, err := e.collect(s, it, false)
	if err != nil {
		return 0, err
	}
	if len(items) != 1 || items[0].kind() != "number" {
		return 0, sqlerr.New(codeInvalidSubscript, "jsonpath array subscript is not a single numeric value")
	}
	n, err := items[0].number()
	if err != nil {
		return 0, err
	}
	index, err := pgtype.NumericToInt(column.Numeric{Coef: new(big.Int).Quo(n.Coef, column.Pow10(n.Scale))}, schema.Int32)
	if err != nil || index != int64(int32(index)) {
		return 0, sqlerr.New(codeInvalidSubscript, "jsonpath array subscript is out of integer range")
	}
	return int(index), nil
}

// descend evaluates .** in document order. The level {last} selects the scalars below the item.
func (e *pathEvaluator) descend(s *textio.PathStep, it *item, level int, emit emitFunc) error {
	isLeaf := level > 0 && it.kind() != "array" && it.kind() != "object"
	if level >= s.MinLevel || isLeaf && s.MinLevel == textio.LastLevel && s.MaxLevel == textio.LastLevel {
		// Where a data error does not end the statement, PostgreSQL forgets one that the starting container
		// has caused, and goes on to the container's children. It stops at an error on any other level.
		forget := level == 0 && (e.silent || e.inPredicate) && (it.kind() == "array" || it.kind() == "object")
		if err := emit(it); err != nil && (!forget || !isDataError(err)) {
			return err
		}
	}
	if level >= s.MaxLevel {
		return nil
	}
	if err := e.call.CountSteps(len(it.text) / 16); err != nil {
		return err
	}
	defer e.leave()
	if err := e.enter(); err != nil {
		return err
	}
	return e.each(it.split(), func(child *item) error { return e.descend(s, child, level+1, emit) })
}

func (e *pathEvaluator) filter(predicate *textio.PathStep, it *item, emit emitFunc) error {
	outer := e.current
	e.current = it
	t, err := e.test(predicate, it)
	if e.current = outer; err != nil || t != isTrue {
		return err
	}
	return emit(it)
}

func (e *pathEvaluator) sign(s *textio.PathStep, it *item, emit emitFunc) error {
	operands, err := e.collect(s.Args[0], it, true)
	if err != nil {
		return err
	}
	for _, operand := range operands {
		if operand.kind() != "number" {
			return sqlerr.New(codeNumberNotFound, "operand of unary jsonpath operator %s is not a numeric value", s.Text)
		}
		n, err := operand.number()
		if err != nil {
			return err
		}
		if s.Text == "-" {
			n = pgtype.NegNumeric(n)
		}
		if err := emit(numberItem(n)); err != nil {
			return err
		}
	}
	return nil
}

func (e *pathEvaluator) arithmetic(s *textio.PathStep, it *item) (_ *item, err error) {
	defer e.releaseTo(e.held)
	var operands [2][]*item
	for k := range operands {
		if operands[k], err = e.collect(s.Args[k], it, true); err != nil {
			return nil, err
		}
	}
	var numbers [2]column.Numeric
	for k, side := range []string{"left", "right"} {
		if len(operands[k]) != 1 || operands[k][0].kind() != "number" {
			return nil, sqlerr.New(codeSingletonRequired, "%s operand of jsonpath operator %s is not a single numeric value", side, s.Text)
		}
		if numbers[k], err = operands[k][0].number(); err != nil {
			return nil, err
		}
	}
	var result column.Numeric
	switch a, b := numbers[0], numbers[1]; {
	case s.Text == "+":
		result = column.AddNumeric(a, b)
	case s.Text == "-":
		result = column.AddNumeric(a, pgtype.NegNumeric(b))
	case s.Text == "*":
		result = kernel.MulNumeric(a, b)
	case b.Coef.Sign() == 0:
		return nil, pgtype.ErrDivZero
	case s.Text == "/":
		result = kernel.DivNumeric(a, b)
	default:
		scale := max(a.Scale, b.Scale)
		result = column.Numeric{Coef: new(big.Int).Rem(a.Scaled(scale), b.Scaled(scale)), Scale: scale}
	}
	if result, err = result.Checked(); err != nil {
		return nil, errNumericOverflow()
	}
	out := numberItem(result)
	return out, e.call.CountSteps(len(out.text))
}

// truth is the value of a predicate. The order makes && the minimum and || the maximum.
type truth uint8

const (
	isFalse truth = iota
	isUnknown
	isTrue
)

func truthOf(b bool) truth {
	if b {
		return isTrue
	}
	return isFalse
}

func (t truth) item() *item { return &item{text: []byte([...]string{"false", "null", "true"}[t])} }

// test evaluates a predicate. It never returns a data error.
func (e *pathEvaluator) test(s *textio.PathStep, it *item) (t truth, err error) {
	defer e.releaseTo(e.held)
	defer func(before bool) { e.inPredicate = before }(e.inPredicate)
	e.inPredicate = true
	switch s.Op {
	case textio.PathAnd:
		if t, err = e.test(s.Args[0], it); err != nil || t == isFalse {
			return t, err
		}
		right, err := e.test(s.Args[1], it)
		return min(t, right), err
	case textio.PathOr:
		if t, err = e.test(s.Args[0], it); err != nil || t == isTrue {
			return t, err
		}
		right, err := e.test(s.Args[1], it)
		return max(t, right), err
	case textio.PathNot:
		t, err = e.test(s.Args[0], it)
		return isTrue - t, err
	case textio.PathIsUnknown:
		t, err = e.test(s.Args[0], it)
		return truthOf(t == isUnknown), err
	case textio.PathExists:
		var found bool
		found, err = e.exists(s.Args[0], it)
		t = truthOf(found)
	default:
		t, err = e.testPairs(s, it)
	}
	if isDataError(err) {
		return isUnknown, nil
	}
	return t, err
}

// testPairs applies a binary predicate to each pair of items from its operands. One true pair decides
// the result in lax mode, and one unknown pair in strict mode.
func (e *pathEvaluator) testPairs(s *textio.PathStep, it *item) (truth, error) {
	left, err := e.collect(s.Args[0], it, true)
	if err != nil {
		return isUnknown, err
	}
	right, err := e.collect(s.Args[1], it, s.Op == textio.PathCompare)
	if err != nil {
		return isUnknown, err
	}
	result, decisive := isFalse, isTrue
	if e.path.Strict {
		decisive = isUnknown
	}
	for _, a := range left {
		for _, b := range right {
			if err := e.call.CountSteps(len(a.text) + len(b.text)); err != nil {
				return isUnknown, err
			}
			t, err := e.testPair(s, a, b)
			if err != nil || t == decisive {
				return t, err
			}
			result = max(result, t)
		}
	}
	return result, nil
}

func (e *pathEvaluator) testPair(s *textio.PathStep, a, b *item) (truth, error) {
	switch {
	case s.Op == textio.PathCompare:
		return e.compare(s.Text, a, b)
	case a.kind() != "string" || b.kind() != "string":
		return isUnknown, nil
	case s.Op == textio.PathStartsWith:
		return truthOf(bytes.HasPrefix(jsontext.Unquote(a.text), jsontext.Unquote(b.text))), nil
	}
	found, err := s.Regexp.MatchUntil(jsontext.Unquote(a.text), e.call.CancelCheck())
	return truthOf(found), err
}

// compare applies a comparison operator. Null equals only null, and containers are not comparable.
func (e *pathEvaluator) compare(op string, a, b *item) (_ truth, err error) {
	var order int
	switch kind := a.kind(); {
	case a.datetime != nil && b.datetime != nil && a.datetime.kind.hasDate() == b.datetime.kind.hasDate():
		order, err = e.compareDatetimes(*a.datetime, *b.datetime)
	case kind != b.kind() && (kind == "null" || b.kind() == "null"):
		return truthOf(op == "!="), nil
	case kind != b.kind() || kind == "array" || kind == "object":
		return isUnknown, nil
	case kind == "number":
		order, err = compareNumberItems(a, b)
	case kind == "string":
		order = bytes.Compare(jsontext.Unquote(a.text), jsontext.Unquote(b.text))
	default:
		order = bytes.Compare(a.text, b.text) // "false" sorts before "true"
	}
	switch {
	case order < 0:
		return truthOf(op == "<" || op == "<=" || op == "!="), err
	case order > 0:
		return truthOf(op == ">" || op == ">=" || op == "!="), err
	}
	return truthOf(op == "==" || op == "<=" || op == ">="), err
}

func compareNumberItems(a, b *item) (int, error) {
	x, err := a.number()
	if err != nil {
		return 0, err
	}
	y, err := b.number()
	if err != nil {
		return 0, err
	}
	return x.Cmp(y), nil
}
