package pinotfn

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/jsonfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// jsonArgs are the argument types that Pinot's JSON functions accept for a document.
var jsonArgs = []string{"json", "jsonb", "text"}

// pinotResults maps Pinot's type names to those used in signatures.
var pinotResults = map[string]string{
	"INT": "int4", "LONG": "int8", "FLOAT": "float4", "DOUBLE": "float8", "BIG_DECIMAL": "numeric",
	"BOOLEAN": "bool", "TIMESTAMP": "timestamp", "STRING": "text", "JSON": "json", "BYTES": "bytea",
}

// TypeByName returns the type for a Pinot type name such as LONG or INT_ARRAY.
func TypeByName(name string) (schema.Type, bool) {
	elem, list := strings.CutSuffix(strings.ToUpper(name), "_ARRAY")
	t, ok := pgtype.ByInternalName[pinotResults[elem]]
	if ok && list {
		t = t.AsList()
	}
	return t, ok
}

// TypeArgIndex is the index of the argument that selects the result type, for functions that
// satisfy HasTypeArg.
const TypeArgIndex = 2

// HasTypeArg reports whether the type of a function's result depends on the value of an argument.
func HasTypeArg(name string) bool {
	return strings.HasPrefix(name, "jsonextractscalar") && pinotVariant(strings.TrimPrefix(name, "jsonextractscalar")) ||
		name == "jsonextractindex" || name == "datetimeconvert" || name == "datetimeconvertwindowhop"
}

// pinotVariants are function name suffixes, as in jsonPathStringFast, with which Pinot selects
// another JSON parser. Alluvium treats such names as aliases of the plain function.
var pinotVariants = []string{"fast", "firstmatch", "fory"}

func pinotVariant(suffix string) bool { return suffix == "" || slices.Contains(pinotVariants, suffix) }

// TypedVariant returns the name of the internal variant of a function for a given result type. arg
// is the value of the argument that selects the type (see TypeArgIndex).
func TypedVariant(name, arg string) (string, error) {
	if strings.HasPrefix(name, "datetimeconvert") {
		f, err := parseConvertFormat(arg)
		if f.pattern == nil {
			name += "long"
		}
		return name, err
	}
	if _, ok := TypeByName(arg); !ok {
		return "", sqlerr.New(sqlerr.InvalidParameter, "%s does not support result type %q", name, arg).
			WithHint("Valid types are INT, LONG, FLOAT, DOUBLE, BIG_DECIMAL, BOOLEAN, TIMESTAMP, STRING, JSON and BYTES, each with an optional _ARRAY suffix.")
	}
	return extractName(arg), nil
}

func extractName(result string) string {
	if strings.EqualFold(result, "STRING") {
		return "jsonextractscalar"
	}
	return "jsonextractas" + fn.PinotName(result)
}

func registerPinotJSON(r *fn.Registry) {
	for _, doc := range jsonArgs {
		for result, t := range pinotResults {
			for _, sig := range optionalSignatures(extractName(result), doc+",text,text", t, t) {
				r.PinotRow(sig+" null", extractScalar)
			}
			for _, sig := range optionalSignatures(extractName(result+"_ARRAY"), doc+",text,text", t+"[]", t) {
				r.PinotRow(sig+" null", extractArray)
			}
		}
		registerJSONPaths(r, doc)
		registerJSONDocuments(r, doc)
	}
	r.PinotRow("jsonformat(any) text stable", func(c *fn.Call, i int) error {
		switch t := c.Args[0].Type; {
		case t == schema.JSON || t == schema.JSONB:
			return putCompact(c, c.Bytes(0, i))
		case t.IsText():
			return c.PutBytes(c.Bytes(0, i))
		}
		return c.PutBytes(jsonfn.AppendAsJSON(nil, c.Ctx, c.Args[0], i))
	}, "tojsonmapstr")
}

// registerJSONPaths registers the JSONPATH functions, which return a default for a missing or
// invalid value.
func registerJSONPaths(r *fn.Registry, doc string) {
	for name, missing := range map[string]column.Value{
		"jsonpathstring": column.NullValue(schema.Text),
		"jsonpathlong":   column.IntValue(schema.Int64, math.MinInt64),
		"jsonpathdouble": column.FloatValue(schema.Float64, math.NaN()),
	} {
		f := func(c *fn.Call, i int) error {
			v, err := atPath(c, i)
			switch {
			case err != nil || v != nil && appendJSONAs(c.Ctx, c.Out, v) == nil:
			case len(c.Args) > 2:
				c.Out.AppendFrom(c.Args[2], i)
			case c.IsNull(0, i):
				c.Out.AppendNull()
			default:
				c.Out.Append(missing)
			}
			return err
		}
		t := pgtype.InternalName(missing.Type)
		for _, sig := range optionalSignatures(name, doc+",text", t+" null", t) {
			def := r.PinotRow(sig, f)
			if name == "jsonpathstring" && len(def.Args) == 2 {
				def.Eval = stringsAtPath(def.Eval)
				r.AddPinot("jsonpath", def)
			}
			for _, variant := range pinotVariants {
				r.AddPinot(name+variant, def)
			}
		}
	}
	r.PinotRow("jsonpathexists("+doc+",text) bool", func(c *fn.Call, i int) error {
		v, err := atPath(c, i)
		c.PutBool(v != nil)
		return err
	})
	r.PinotRow("jsonpatharray("+doc+",text) text[] null", extractArrayOr((*fn.Call).PutNull))
	r.PinotRow("jsonpatharraydefaultempty("+doc+",text) text[] null", extractArray)
	for _, sig := range optionalSignatures("jsonextractkey", doc+",text", "text[]", "text") {
		r.PinotRow(sig, extractKeys)
	}
}

// stringsAtPath adds a fast path to JSONPATHSTRING for a constant path of keys and indexes, and
// documents too small to need memory accounting.
func stringsAtPath(byRow fn.EvalFunc) fn.EvalFunc {
	return func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		if !onlyVaries(args, 0) || fn.SizeCheckInterval(args) == 1 || len(args[0].Data) > fn.WideBytes/4 {
			return byRow(ctx, args, n, sel, out)
		}
		c := fn.Call{Ctx: ctx, Args: args, Out: out}
		p, err := parseDollarPath(c.Str(1, 0))
		if err != nil || !p.plain {
			return byRow(ctx, args, n, sel, out)
		}
		out.Reset(schema.Text)
		for i := range n {
			var v []byte
			if (sel == nil || sel.Get(i)) && !c.IsNull(0, i) {
				found, err := jsonfn.LookupPath(&c, c.Bytes(0, i), p.keys)
				if err != nil {
					return err
				}
				v = bytes.TrimSpace(found)
			}
			switch {
			case len(v) == 0 || string(v) == "null":
				out.AppendNull()
			case v[0] == '"':
				out.AppendBytes(jsontext.Unquote(v))
			default:
				appendCompact(out, v)
			}
		}
		return nil
	}
}

func registerJSONDocuments(r *fn.Registry, doc string) {
	for name, begins := range map[string]string{"jsonstringtoarray": "[", "jsonstringtomap": "{", "jsonstringtolistormap": "[{", "jsonextractobject": "[{"} {
		r.PinotRow(name+"("+doc+") json", func(c *fn.Call, i int) error {
			b := bytes.TrimSpace(c.Bytes(0, i))
			if !json.Valid(b) || strings.IndexByte(begins, b[0]) < 0 {
				return c.PutNull()
			}
			return putCompact(c, b)
		})
	}
	r.PinotRow("isjson("+doc+") bool", func(c *fn.Call, i int) error { return c.PutBool(json.Valid(c.Bytes(0, i))) })
	r.PinotRow("jsonkeyvaluearraytomap("+doc+") json", keyValuesToMap)
	r.PinotRow("jsonkeyvaluearraytomap("+doc+",text,text) json", keyValuesToMap)
}

func putCompact(c *fn.Call, b []byte) error {
	appendCompact(c.Out, b)
	return nil
}

// appendCompact appends JSON without its spaces, as Pinot prints it.
func appendCompact(dst *column.Vector, b []byte) {
	if bytes.ContainsAny(b, " \t\r\n") {
		var buf bytes.Buffer
		if json.Compact(&buf, b) == nil {
			b = buf.Bytes()
		}
	}
	dst.AppendBytes(b)
}

// atPath evaluates the path in argument 1 on the document in argument 0. It returns nil for no
// match and for JSON null.
func atPath(c *fn.Call, i int) ([]byte, error) {
	if c.IsNull(0, i) || c.IsNull(1, i) {
		return nil, nil
	}
	p, err := fn.Memoize(c, func() (*dollarPath, error) { return parseDollarPath(c.Str(1, i)) }, 1)
	if err != nil {
		return nil, err
	}
	v, err := p.find(c, c.Bytes(0, i))
	if string(v) == "null" {
		v = nil
	}
	return v, err
}

// appendDefault appends the default value of JSONEXTRACTSCALAR (its fourth argument), or NULL if
// the call has none.
func appendDefault(c *fn.Call, dst *column.Vector, i int) {
	if len(c.Args) > 3 {
		dst.AppendFrom(c.Args[3], i)
	} else {
		dst.AppendNull()
	}
}

func extractScalar(c *fn.Call, i int) error {
	v, err := atPath(c, i)
	if v == nil || err != nil {
		appendDefault(c, c.Out, i)
		return err
	}
	return appendJSONAs(c.Ctx, c.Out, v)
}

var extractArray = extractArrayOr((*fn.Call).EndList)

// extractArrayOr returns a row function that extracts the array at a path. Any other value becomes
// a one-element array.
func extractArrayOr(missing func(*fn.Call) error) fn.RowFunc {
	return func(c *fn.Call, i int) error {
		v, err := atPath(c, i)
		if err != nil {
			return err
		}
		if v == nil {
			return missing(c)
		}
		add := func(item []byte) bool {
			if len(item) == 0 || string(item) == "null" {
				appendDefault(c, c.Out.Elems, i)
			} else if err = c.CountSteps(conversionSteps + len(item)); err == nil {
				err = appendJSONAs(c.Ctx, c.Out.Elems, item)
			}
			return err == nil
		}
		if v[0] == '[' {
			jsontext.EachItem(v, add)
		} else {
			add(v)
		}
		if err != nil {
			return err
		}
		return c.EndList()
	}
}

// conversionSteps is the work of parsing a short value. 5e-324 takes 20 µs, and 9e131000 much longer.
const conversionSteps = 256

// appendJSONAs converts a JSON value to the type of dst and appends it. On error it appends
// nothing.
func appendJSONAs(ctx *fn.Context, dst *column.Vector, v []byte) error {
	text, t := v, dst.Type
	switch {
	case t == schema.JSON || t == schema.Text && v[0] != '"':
		appendCompact(dst, v)
		return nil
	case t == schema.Text:
		dst.AppendBytes(jsontext.Unquote(v))
		return nil
	case v[0] == '"':
		text = jsontext.Unquote(v)
	case t.IsNumeric() && string(v) == "true":
		text = []byte("1")
	case t.IsNumeric() && string(v) == "false":
		text = []byte("0")
	}
	x, err := column.Value{Type: t}, error(nil)
	switch t {
	case schema.Int32, schema.Int64, schema.Timestamp:
		if x.I, err = parseLong(text); t == schema.Timestamp {
			x.I = millisToMicros(x.I)
		}
	case schema.Float32, schema.Float64:
		x.F, err = parseDouble(text, "DOUBLE")
	case schema.Bool:
		n, _ := strconv.ParseFloat(string(text), 64) // non-numbers other than "true" are false
		x = column.BoolValue(n != 0 || bytes.EqualFold(text, []byte("true")))
	case schema.Bytea:
		if x.B, err = hex.AppendDecode(nil, text); err != nil {
			err = badValue(text, "BYTES")
		}
	default:
		x, err = textio.ParseText(ctx, text, t)
	}
	if err == nil {
		dst.Append(x)
	}
	return err
}

// extractKeys implements JSONEXTRACTKEY(document, path, 'maxDepth=2;dotNotation=true'), which
// returns the paths of all matches.
func extractKeys(c *fn.Call, i int) error {
	depth, dotted := math.MaxInt, false
	if len(c.Args) > 2 {
		var err error
		if depth, dotted, err = parseKeyOptions(c.Str(2, i)); err != nil {
			return err
		}
	}
	var places []string
	w, doc := pathWalk{c: c, paths: &places}, bytes.TrimSpace(c.Bytes(0, i))
	if path := c.Str(1, i); path == "" || path == "$.." || path == "$..**" {
		w.addDescendants(doc, "", min(depth, maxPathDepth))
	} else if p, err := parseDollarPath(path); err != nil {
		return err
	} else {
		w.walk(p.steps, doc, "", 0)
	}
	if w.err != nil {
		return w.err
	}
	for _, place := range places {
		if strings.Count(place, "[") > depth {
			continue
		}
		if dotted {
			place = strings.TrimPrefix(dotNotation.Replace(place), "$.")
		}
		c.Out.Elems.AppendString(place)
	}
	return c.EndList()
}

var dotNotation = strings.NewReplacer("['", ".", "']", "", "[", ".", "]", "")

// addDescendants adds all descendants of v down to a depth, in preorder.
func (w *pathWalk) addDescendants(v []byte, place string, depth int) {
	if depth <= 0 || !w.proceed(v) {
		return
	}
	eachChild(v, func(key []byte, at int, child []byte) {
		if w.err == nil {
			below := w.childPath(place, key, at)
			w.add(child, below)
			w.addDescendants(child, below, depth-1)
		}
	})
}

func parseKeyOptions(text string) (depth int, dotted bool, err error) {
	depth = math.MaxInt
	for part := range strings.SplitSeq(strings.ToLower(strings.ReplaceAll(text, " ", "")), ";") {
		switch key, value, _ := strings.Cut(part, "="); key {
		case "":
		case "dotnotation":
			dotted = value == "true"
		case "maxdepth":
			if depth, err = strconv.Atoi(value); depth < 0 {
				depth = math.MaxInt
			}
		default:
			err = strconv.ErrSyntax
		}
		if err != nil {
			return 0, false, sqlerr.New(sqlerr.InvalidParameter, "invalid jsonExtractKey parameter %q", part)
		}
	}
	return depth, dotted, nil
}

// keyValuesToMap converts [{"key":"a","value":1}] to {"a":"1"}.
func keyValuesToMap(c *fn.Call, i int) error {
	key, value := "key", "value"
	if len(c.Args) > 1 {
		key, value = c.Str(1, i), c.Str(2, i)
	}
	doc := bytes.TrimSpace(c.Bytes(0, i))
	if !json.Valid(doc) || doc[0] != '[' {
		return badValue(doc, "JSON array")
	}
	if err := c.Reserve(fn.ParsedBytes(doc)); err != nil {
		return err
	}
	text := func(v []byte) string {
		if len(v) > 0 && v[0] == '"' {
			v = jsontext.Unquote(v)
		}
		return string(v)
	}
	m := map[string]string{}
	jsontext.EachItem(doc, func(item []byte) bool {
		if k := jsonfn.Child(item, key); k != nil {
			m[text(k)] = text(jsonfn.Child(item, value))
		}
		return true
	})
	b, _ := json.Marshal(m) // cannot fail for strings
	return c.PutBytes(b)
}
