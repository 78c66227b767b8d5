package httpapi

import (
	"net/http"
	"net/url"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/httpmemory"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// jsonObject is an object in an OpenAPI document.
type jsonObject = map[string]any

// getOpenAPI serves GET /v1/openapi.json, which describes the endpoints that the caller may execute.
// The format is specified at https://spec.openapis.org/oas/v3.1.0.
func (h *Handler) getOpenAPI(w http.ResponseWriter, r *http.Request, sc *script) error {
	paths := jsonObject{}
	for _, e := range sc.session.Endpoints() {
		if err := httpmemory.Of(r.Context()).Account().Reserve(operationBytes(e)); err != nil {
			return err
		}
		paths[endpointsPath+url.PathEscape(e.Name())] = jsonObject{"get": operationOf(e)}
	}
	text := jsonObject{"type": "string"}
	failure := jsonObject{"code": jsonObject{"type": "integer"}, "error": text, "sqlstate": text, "detail": text, "hint": text}
	writeJSON(w, http.StatusOK, jsonObject{
		"openapi":  "3.1.0",
		"info":     jsonObject{"title": "Alluvium endpoints", "version": "1"},
		"paths":    paths,
		"security": []jsonObject{{"bearer": []string{}}, {"basic": []string{}}},
		"components": jsonObject{
			"schemas": jsonObject{"Error": objectSchema(failure, "code", "error")},
			"securitySchemes": jsonObject{
				"bearer": jsonObject{"type": "http", "scheme": "bearer"},
				"basic":  jsonObject{"type": "http", "scheme": "basic"},
			},
		},
	})
	return nil
}

// operationBytes estimates the memory that describing e takes, including the encoded text.
func operationBytes(e *catalog.Endpoint) int64 {
	const fixedBytes, fieldBytes, textCopies = 16 << 10, 2 << 10, 4
	n := fixedBytes + fieldBytes*len(e.Columns) + textCopies*len(e.Comment)
	for _, p := range e.Parameters {
		n += fieldBytes + textCopies*len(p.Default)
	}
	return int64(n)
}

func operationOf(e *catalog.Endpoint) jsonObject {
	params := []jsonObject{}
	for _, p := range e.Parameters {
		// A default is a SQL expression, such as now(), so JSON Schema's "default" cannot hold it.
		description := "SQL type: " + p.Type.String() + "."
		if p.Default != "" {
			description += " Default: " + p.Default + "."
		}
		params = append(params, jsonObject{
			"name": p.Name, "in": "query", "required": p.Default == "", "description": description, "schema": parameterSchema(p.Type),
		})
	}
	row, names := jsonObject{}, []string{}
	for _, c := range e.Columns {
		row[c.Name], names = columnSchema(c.Type), append(names, c.Name)
	}
	text := jsonObject{"type": "string"}
	content := jsonObject{"application/json": jsonObject{"schema": objectSchema(jsonObject{
		"columns":  arraySchema(objectSchema(jsonObject{"name": text, "type": text}, "name", "type")),
		"rows":     arraySchema(objectSchema(row, names...)),
		"rowCount": jsonObject{"type": "integer"},
		"command":  text,
		"warnings": arraySchema(text),
	}, "columns", "rows", "rowCount", "command")}}
	for _, mediaType := range streamNames {
		content[mediaType] = jsonObject{}
	}
	return jsonObject{
		"operationId": e.Name(),
		"description": e.Comment,
		"parameters":  params,
		"responses": jsonObject{
			"200": jsonObject{"description": "The complete result.", "content": content},
			"default": jsonObject{"description": "An error.", "content": jsonObject{
				"application/json": jsonObject{"schema": jsonObject{"$ref": "#/components/schemas/Error"}},
			}},
		},
	}
}

func objectSchema(properties jsonObject, required ...string) jsonObject {
	return jsonObject{"type": "object", "properties": properties, "required": required}
}

func arraySchema(items jsonObject) jsonObject { return jsonObject{"type": "array", "items": items} }

// parameterSchema describes a value in a URL, where JSON is text and NULL does not exist.
func parameterSchema(t schema.Type) jsonObject {
	if t.List {
		return arraySchema(scalarSchema(t.ID))
	}
	return scalarSchema(t.ID)
}

// columnSchema describes the output of appendExact, except for the strings that stand for NaN and
// the infinities.
func columnSchema(t schema.Type) jsonObject {
	var s jsonObject
	switch {
	case t.Kind() == schema.KindList:
		s = arraySchema(columnSchema(t.Elem()))
	case t.ID == schema.TypeJSON, t.ID == schema.TypeJSONB:
		return jsonObject{} // any value
	default:
		s = scalarSchema(t.ID)
	}
	s["type"] = []any{s["type"], "null"}
	return s
}

func scalarSchema(id schema.TypeID) jsonObject {
	switch id {
	case schema.TypeBool:
		return jsonObject{"type": "boolean"}
	case schema.TypeInt16, schema.TypeInt32:
		return jsonObject{"type": "integer", "format": "int32"}
	case schema.TypeInt64:
		return jsonObject{"type": "integer", "format": "int64"}
	case schema.TypeFloat32, schema.TypeFloat64:
		return jsonObject{"type": "number"}
	case schema.TypeNumeric:
		return jsonObject{"type": "string", "format": "decimal"}
	case schema.TypeDate:
		return jsonObject{"type": "string", "format": "date"}
	case schema.TypeTimestampTZ:
		return jsonObject{"type": "string", "format": "date-time"}
	}
	if (schema.Type{ID: id}).IsOID() {
		return jsonObject{"type": "integer"}
	}
	return jsonObject{"type": "string"}
}
