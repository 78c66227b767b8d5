package controller

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// uiTypesFile is the generated TypeScript file with the API types of the web console.
const uiTypesFile = "ui/app/src/api/schema.ts"

// The console compiles against generated types, so a removed route or renamed field breaks its
// build.
func TestUITypes(t *testing.T) { testutil.VirtualTime(t, testUITypes) }

func testUITypes(t *testing.T) {
	n := startSingleNode(t, nil)
	var doc uiDocument
	if err := json.Unmarshal(jsondoc.Encode(httpapi.OpenAPI(n.routes(), "")), &doc); err != nil {
		t.Fatal(err)
	}
	want := doc.typeScript()
	if *rewrite {
		if err := os.WriteFile(uiTypesFile, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(uiTypesFile); string(got) != want {
		t.Errorf("%s is out of date (%v): go test ./controller -run TestUITypes -rewrite", uiTypesFile, err)
	}
}

// uiDocument is the subset of the OpenAPI document that the TypeScript generator reads.
type uiDocument struct {
	Paths      map[string]map[string]uiOperation
	Components struct{ Schemas map[string]map[string]any }
}

type uiOperation struct {
	Summary     string
	Parameters  []struct{ In, Name string }
	RequestBody struct{ Content uiContent }
	Responses   map[string]struct{ Content uiContent }
}

type uiContent map[string]struct{ Schema map[string]any }

func (d *uiDocument) typeScript() string {
	var b strings.Builder
	b.WriteString("// The types of the controller's HTTP API, generated from its OpenAPI document by\n" +
		"// go test ./controller -run TestUITypes -rewrite\n")
	for _, name := range slices.Sorted(maps.Keys(d.Components.Schemas)) {
		fmt.Fprintf(&b, "\nexport interface %s %s\n", name, tsObject(d.Components.Schemas[name], ""))
	}
	b.WriteString("\n/** Maps each operation to its parameter names and its request and response types. */\nexport interface Operations {\n")
	for _, path := range slices.Sorted(maps.Keys(d.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(d.Paths[path])) {
			op := d.Paths[path][method]
			fmt.Fprintf(&b, "  /** %s */\n  %q: { path: %s; query: %s; in: %s; out: %s };\n", strings.ReplaceAll(op.Summary, "*/", "* /"),
				strings.ToUpper(method)+" "+path, op.names("path"), op.names("query"),
				op.RequestBody.Content.ts("undefined"), op.Responses["200"].Content.ts("string"))
		}
	}
	b.WriteString("}\n")
	return b.String()
}

// names returns a TypeScript union of the names of the operation's parameters in one location, such
// as "path" or "query".
func (op *uiOperation) names(in string) string {
	var out []string
	for _, p := range op.Parameters {
		if p.In == in {
			out = append(out, fmt.Sprintf("%q", p.Name))
		}
	}
	if len(out) == 0 {
		return "never"
	}
	return strings.Join(out, " | ")
}

// ts returns the TypeScript type of a JSON request or response body, or the given fallback type if
// there is no JSON body.
func (c uiContent) ts(otherwise string) string {
	if doc, ok := c["application/json"]; ok {
		return tsType(doc.Schema, "  ")
	}
	return otherwise
}

func tsType(schema map[string]any, indent string) string {
	if ref, ok := schema["$ref"].(string); ok {
		return strings.TrimPrefix(ref, "#/components/schemas/")
	}
	if all, ok := schema["allOf"].([]any); ok { // the document uses allOf only to make a reference nullable
		return tsType(all[0].(map[string]any), indent) + " | null"
	}
	if values, ok := schema["enum"].([]any); ok {
		var out []string
		for _, v := range values {
			out = append(out, fmt.Sprintf("%q", v))
		}
		return strings.Join(out, " | ")
	}
	switch schema["type"] {
	case "string", "boolean":
		return schema["type"].(string)
	case "number", "integer":
		return "number"
	case "array":
		items, _ := schema["items"].(map[string]any)
		if of := tsType(items, indent); !strings.Contains(of, " ") {
			return of + "[]"
		} else {
			return "(" + of + ")[]"
		}
	case "object":
		if others, ok := schema["additionalProperties"].(map[string]any); ok {
			return "Record<string, " + tsType(others, indent) + ">"
		}
		if _, ok := schema["properties"]; ok {
			return tsObject(schema, indent)
		}
	}
	return "unknown"
}

func tsObject(schema map[string]any, indent string) string {
	properties, _ := schema["properties"].(map[string]any)
	required, _ := schema["required"].([]any)
	var b strings.Builder
	b.WriteString("{\n")
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		optional := "?"
		if slices.Contains(required, any(name)) {
			optional = ""
		}
		fmt.Fprintf(&b, "%s  %q%s: %s;\n", indent, name, optional, tsType(properties[name].(map[string]any), indent+"  "))
	}
	b.WriteString(indent + "}")
	return b.String()
}
