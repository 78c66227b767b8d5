package httpapi

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/controller/apierr"
)

// PathParam matches a wildcard in a route's path.
var PathParam = regexp.MustCompile(`\{(\w+)\}`)

// OpenAPI returns the OpenAPI 3 document of routes. Schemas are derived from the Go types, so the
// names of request and response types are part of the public API.
func OpenAPI(routes []Route, version string) map[string]any {
	paths := map[string]map[string]any{}
	types := &typeSchemas{named: map[string]any{}, names: map[reflect.Type]string{}}
	types.of(reflect.TypeFor[apierr.Error]())
	for i := range routes {
		rt := &routes[i]
		if rt.Unsupported != "" {
			continue
		}
		if paths[rt.Path] == nil {
			paths[rt.Path] = map[string]any{}
		}
		paths[rt.Path][strings.ToLower(rt.Method)] = operation(rt, types)
	}
	if version == "" {
		version = "unknown"
	}
	return map[string]any{
		"openapi": "3.0.3",
		"info":    map[string]any{"title": "Alluvium controller", "version": version},
		"paths":   paths,
		"components": map[string]any{
			"securitySchemes": map[string]any{
				"basic":  map[string]any{"type": "http", "scheme": "basic"},
				"bearer": map[string]any{"type": "http", "scheme": "bearer"},
			},
			"schemas": types.named,
		},
	}
}

func textContent(kind string) map[string]any {
	return map[string]any{kind: map[string]any{"schema": map[string]any{"type": "string"}}}
}

func fileContent() map[string]any {
	return map[string]any{"application/octet-stream": map[string]any{"schema": map[string]any{"type": "string", "format": "binary"}}}
}

func operation(rt *Route, types *typeSchemas) map[string]any {
	params := []any{}
	for _, m := range PathParam.FindAllStringSubmatch(rt.Path, -1) {
		params = append(params, parameter("path", m[1], "", true))
	}
	for _, p := range rt.Params {
		params = append(params, parameter("query", p[0], p[1], false))
	}
	done := map[string]any{"description": "done"}
	switch {
	case rt.Out != nil:
		done["content"] = jsonContent(types.of(reflect.TypeOf(rt.Out)))
	case rt.Text:
		done["content"] = textContent("text/plain")
	case rt.Records:
		done["content"] = textContent("application/x-ndjson")
	case rt.Download:
		done["content"] = fileContent()
	}
	op := map[string]any{
		"summary": rt.Summary, "operationId": operationID(rt), "parameters": params,
		"responses": map[string]any{
			"200":     done,
			"default": map[string]any{"description": "the request was rejected or failed", "content": jsonContent(types.of(reflect.TypeFor[apierr.Error]()))},
		},
	}
	if rt.Redirects {
		responses := op["responses"].(map[string]any)
		delete(responses, "200")
		responses["302"] = map[string]any{"description": "redirect"}
	}
	switch {
	case rt.In != nil:
		op["requestBody"] = map[string]any{"required": true, "content": jsonContent(types.of(reflect.TypeOf(rt.In)))}
	case rt.Body:
		op["requestBody"] = map[string]any{"required": true, "content": jsonContent(map[string]any{"type": "object"})}
	case rt.File:
		op["requestBody"] = map[string]any{"required": true, "content": fileContent()}
	}
	if !rt.Public {
		op["security"] = []any{map[string]any{"basic": []string{}}, map[string]any{"bearer": []string{}}}
	}
	return op
}

func parameter(in, name, description string, required bool) map[string]any {
	return map[string]any{"in": in, "name": name, "description": description, "required": required,
		"schema": map[string]any{"type": "string"}}
}

func jsonContent(schema map[string]any) map[string]any {
	return map[string]any{"application/json": map[string]any{"schema": schema}}
}

// operationID derives an OpenAPI operation ID from the method and path.
func operationID(rt *Route) string {
	words := strings.FieldsFunc(rt.Path, func(r rune) bool { return strings.ContainsRune("/{}._-", r) })
	return strings.ToLower(rt.Method) + "_" + strings.Join(words, "_")
}

// typeSchemas generates JSON schemas of Go types, as encoding/json writes them. Each named struct
// becomes an OpenAPI component, which other schemas reference with $ref.
type typeSchemas struct {
	named map[string]any
	names map[reflect.Type]string
}

var (
	rawJSON  = reflect.TypeFor[json.RawMessage]()
	timeType = reflect.TypeFor[time.Time]()
)

// of returns the schema of a type. Only pointers are nullable: handlers must return empty slices
// and maps rather than nil.
func (s *typeSchemas) of(t reflect.Type) map[string]any {
	switch {
	case t == rawJSON || t.Kind() == reflect.Interface:
		return map[string]any{} // the empty schema accepts any value
	case t == timeType:
		return map[string]any{"type": "string", "format": "date-time"}
	}
	switch t.Kind() {
	case reflect.Bool:
		return map[string]any{"type": "boolean"}
	case reflect.String:
		return map[string]any{"type": "string"}
	case reflect.Float32, reflect.Float64:
		return map[string]any{"type": "number"}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return map[string]any{"type": "integer"}
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return map[string]any{"type": "integer", "minimum": 0}
	case reflect.Pointer:
		return map[string]any{"nullable": true, "allOf": []any{s.of(t.Elem())}}
	case reflect.Slice, reflect.Array:
		return map[string]any{"type": "array", "items": s.of(t.Elem())}
	case reflect.Map:
		return map[string]any{"type": "object", "additionalProperties": s.of(t.Elem())}
	case reflect.Struct:
		return s.object(t)
	}
	// Every test that creates a controller runs this code, so an unsupported type is caught early.
	panic(fmt.Sprintf("openapi: unsupported type %v", t))
}

// object returns a reference to the schema of a struct, which is generated on first use.
func (s *typeSchemas) object(t reflect.Type) map[string]any {
	if t.Name() == "" {
		return s.fields(t)
	}
	name, known := s.names[t]
	if !known {
		name = strings.ToUpper(t.Name()[:1]) + t.Name()[1:]
		if _, taken := s.named[name]; taken {
			pkg := t.PkgPath()[strings.LastIndexByte(t.PkgPath(), '/')+1:]
			name = strings.ToUpper(pkg[:1]) + pkg[1:] + name
		}
		s.names[t] = name
		s.named[name] = map[string]any{} // placeholder, because a type may refer to itself
		s.named[name] = s.fields(t)
	}
	return map[string]any{"$ref": "#/components/schemas/" + name}
}

func (s *typeSchemas) fields(t reflect.Type) map[string]any {
	properties, required := map[string]any{}, []string{}
	s.collect(t, properties, &required)
	out := map[string]any{"type": "object", "properties": properties}
	if len(required) > 0 {
		out["required"] = required
	}
	return out
}

// collect adds the fields of a struct, flattening embedded structs.
func (s *typeSchemas) collect(t reflect.Type, properties map[string]any, required *[]string) {
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "":
			s.collect(f.Type, properties, required)
			continue
		case !f.IsExported() || name == "-":
			continue
		case name == "":
			name = f.Name
		}
		schema := s.of(f.Type)
		if strings.Contains(options, "string") {
			schema = map[string]any{"type": "string"}
		}
		if values := f.Tag.Get("enum"); values != "" {
			schema["enum"] = strings.Split(values, ",")
		}
		properties[name] = schema
		if !strings.Contains(options, "omit") {
			*required = append(*required, name)
		}
	}
}
