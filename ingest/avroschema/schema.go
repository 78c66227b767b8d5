// Package avroschema parses Avro writer schemas into the type graph that the stream decoder and the
// file reader follow. It checks only what safe decoding needs, because a reader cannot correct the
// schema of data that is already written. For example, it checks field defaults only in a reader
// schema.
package avroschema

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Kind is the base type of an Avro value.
type Kind uint8

// The Avro base types.
const (
	Null Kind = iota
	Bool
	Int
	Long
	Float
	Double
	Bytes
	String
	Record
	Enum
	Array
	Map
	Union
	Fixed
)

var primitives = map[string]Kind{
	"null": Null, "boolean": Bool, "int": Int, "long": Long, "float": Float,
	"double": Double, "bytes": Bytes, "string": String,
}

// Type is a type of an Avro schema. Types with a name may refer to
// themselves.
type Type struct {
	Kind             Kind
	Fields           []Field // fields of a record
	Items            *Type   // element type of an array, or value type of a map
	Options          []*Type // branches of a union
	Logical          string
	Scale, Precision int      // fractional and total digits of a decimal logical type
	ConnectName      string   // the name of the Kafka Connect logical type
	Symbols          []string // symbols of an enum
	Size             int      // byte length of a fixed type

	names []string // the unqualified name and aliases of a named type

	// Added is the number of trailing Fields that Resolve took from a reader schema, and Defaults
	// holds their values in the binary encoding.
	Added    int
	Defaults []byte
}

// Field is a field of a record.
type Field struct {
	Name string
	Type *Type

	aliases      []string
	hasDefault   bool
	defaultJSON  any
	defaultBytes []byte // in the binary encoding; set by ParseReader
}

// parser parses an Avro schema. It holds the named types defined so far.
type parser struct {
	names       map[fullName]*Type
	unqualified map[string]*Type
}

// fullName keeps its parts separate, so that the types of a namespace share its bytes.
type fullName struct{ space, name string }

// qualify returns the full name that name stands for within a namespace.
func qualify(space, name string) fullName {
	if dot := strings.LastIndexByte(name, '.'); dot >= 0 {
		return fullName{name[:dot], name[dot+1:]}
	}
	return fullName{space, name}
}

// Limits on the nesting depth of schemas and values, and on the size of a fixed type.
const (
	MaxDepth      = 128
	maxFixedBytes = 64 << 20
)

// maxSchemaBytes bounds the text of a schema, whose parsed form is many times larger.
const maxSchemaBytes = 8 << 20

// maxNamespaceBytes bounds the time that each use of a name takes.
const maxNamespaceBytes = 4 << 10

// Parse parses the schemas in order and returns the last. Each may refer to named types of
// earlier ones.
func Parse(texts ...string) (t *Type, err error) {
	p := parser{names: map[fullName]*Type{}, unqualified: map[string]*Type{}}
	for _, text := range texts {
		if len(text) > maxSchemaBytes {
			return nil, fmt.Errorf("schema is larger than %d MiB", maxSchemaBytes>>20)
		}
		var doc any
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber() // Decode numbers exactly, because a default of type long may not fit in a float64.
		// Unlike Decode, Unmarshal rejects trailing text.
		if err := cmp.Or(json.Unmarshal([]byte(text), new(json.RawMessage)), d.Decode(&doc)); err != nil {
			return nil, fmt.Errorf("schema: %w", err)
		}
		if t, err = p.parse(doc, "", 0); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// connectTypes maps Debezium's type names to Avro logical types.
var connectTypes = map[string]string{
	"io.debezium.time.Date": "date", "io.debezium.time.Time": "time-millis", "io.debezium.time.MicroTime": "time-micros",
	"io.debezium.time.Timestamp": "local-timestamp-millis", "io.debezium.time.MicroTimestamp": "local-timestamp-micros",
	"io.debezium.time.NanoTimestamp": "local-timestamp-nanos",
}

func (p *parser) parse(doc any, space string, depth int) (*Type, error) {
	if depth > MaxDepth {
		return nil, fmt.Errorf("schema is nested too deeply")
	}
	switch d := doc.(type) {
	case string:
		if k, ok := primitives[d]; ok {
			return &Type{Kind: k}, nil
		}
		if t := cmp.Or(p.names[qualify(space, d)], p.unqualified[d]); t != nil {
			return t, nil
		}
		return nil, fmt.Errorf("schema: unknown type %q", d)
	case []any:
		t, seen := &Type{Kind: Union}, map[*Type]bool{}
		for _, o := range d {
			option, err := p.parse(o, space, depth+1)
			if err != nil {
				return nil, err
			}
			// The Avro specification forbids duplicate types in a union. Accepting them would also
			// let a small schema multiply the size of the decoding plan.
			if seen[option] {
				return nil, fmt.Errorf("schema: a union contains %v twice", o)
			}
			t.Options, seen[option] = append(t.Options, option), true
		}
		return t, nil
	case map[string]any:
		return p.object(d, space, depth)
	}
	return nil, fmt.Errorf("schema: %v is not a valid type", doc)
}

func (p *parser) object(d map[string]any, space string, depth int) (*Type, error) {
	kind, ok := d["type"].(string)
	if !ok {
		return p.parse(d["type"], space, depth+1)
	}
	if s, ok := d["namespace"].(string); ok {
		space = s
	}
	t := &Type{}
	t.ConnectName, _ = d["connect.name"].(string)
	if t.Logical, _ = d["logicalType"].(string); t.Logical == "" {
		t.Logical = connectTypes[t.ConnectName]
	}
	t.Scale, t.Precision = intOf(d["scale"]), intOf(d["precision"])
	if name, ok := d["name"].(string); ok {
		full := qualify(space, name)
		space, t.names = full.space, append(aliasesOf(d), full.name)
		// Arrays and maps are not named types. Code that walks a type relies on every cycle
		// passing through a record.
		if kind != "array" && kind != "map" {
			p.names[full], p.unqualified[full.name] = t, t
		}
	}
	if len(space) > maxNamespaceBytes {
		return nil, fmt.Errorf("schema: a namespace is longer than %d bytes", maxNamespaceBytes)
	}
	var err error
	switch kind {
	case "record", "error":
		t.Kind = Record
		return t, p.record(t, d, space, depth)
	case "enum":
		t.Kind = Enum
		symbols, _ := d["symbols"].([]any)
		for _, s := range symbols {
			t.Symbols = append(t.Symbols, fmt.Sprint(s))
		}
	case "array":
		t.Kind = Array
		t.Items, err = p.parse(d["items"], space, depth+1)
	case "map":
		t.Kind = Map
		t.Items, err = p.parse(d["values"], space, depth+1)
	case "fixed":
		t.Kind, t.Size = Fixed, intOf(d["size"])
		if t.Size < 0 || t.Size > maxFixedBytes {
			return nil, fmt.Errorf("schema: invalid fixed size of %d bytes", t.Size)
		}
	default:
		k, ok := primitives[kind]
		if !ok {
			return p.parse(kind, space, depth+1)
		}
		t.Kind = k
	}
	return t, err
}

// aliasesOf returns the unqualified aliases of a type or field.
func aliasesOf(d map[string]any) (names []string) {
	list, _ := d["aliases"].([]any)
	for _, a := range list {
		if name, ok := a.(string); ok {
			names = append(names, name[strings.LastIndexByte(name, '.')+1:])
		}
	}
	return names
}

func intOf(v any) int {
	n, _ := v.(json.Number)
	f, err := n.Float64()
	if err != nil || f != float64(int32(f)) {
		return 0
	}
	return int(f)
}

func (p *parser) record(t *Type, d map[string]any, space string, depth int) error {
	fields, _ := d["fields"].([]any)
	seen := map[string]bool{}
	for _, f := range fields {
		m, _ := f.(map[string]any)
		name, ok := m["name"].(string)
		if !ok {
			return fmt.Errorf("schema: a field has no name")
		}
		if seen[name] {
			return fmt.Errorf("schema: a record has two fields named %q", name)
		}
		seen[name] = true
		typ, err := p.parse(m["type"], space, depth+1)
		if err != nil {
			return err
		}
		field := Field{Name: name, Type: typ, aliases: aliasesOf(m)}
		field.defaultJSON, field.hasDefault = m["default"]
		t.Fields = append(t.Fields, field)
	}
	return nil
}

// IsDecimal reports whether values of t are read as decimals.
func (t *Type) IsDecimal() bool {
	return t.Logical == "decimal" && t.Scale >= 0 && t.Scale <= schema.MaxPrecision
}
