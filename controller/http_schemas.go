package controller

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *tableapiService) schemaRoutes() []route {
	const one = "/schemas/{schema}"
	force := [2]string{"force", "if true, allow dropping columns from a live table"}
	return []route{
		{method: "GET", path: "/schemas", summary: "List schemas", out: []string{}, handle: h.listSchemas},
		{method: "POST", path: "/schemas", summary: "Create or update a schema", body: true,
			params: [][2]string{{"override", "if false, reject the request if the schema exists; default true"}, force}, in: schemaDoc{}, out: change{}, handle: h.postSchema},
		{method: "POST", path: "/schemas/validate", summary: "Validate a schema", asks: true, in: schemaDoc{}, out: schemaDoc{}, handle: h.validateSchema},
		{method: "GET", path: one, summary: "Get a schema as it was submitted", out: schemaDoc{}, handle: h.getSchema},
		{method: "PUT", path: one, summary: "Update a schema; columns can be added, widened and dropped while a table uses it", params: [][2]string{force}, in: schemaDoc{}, out: change{}, handle: h.replaceSchema},
		{method: "DELETE", path: one, summary: "Delete a schema that no table uses", out: change{}, handle: h.removeSchema},
		{method: "GET", path: "/schemas/info", summary: "List schemas with their column counts", out: schemasInfo{}, handle: h.schemasInfo},
	}
}

// schemaDoc describes Pinot's schema for OpenAPI. Responses contain the document as submitted.
type schemaDoc struct {
	Name       string     `json:"schemaName"`
	Dimensions []fieldDoc `json:"dimensionFieldSpecs,omitempty"`
	Metrics    []fieldDoc `json:"metricFieldSpecs,omitempty"`
	DateTimes  []fieldDoc `json:"dateTimeFieldSpecs,omitempty"`
	PrimaryKey []string   `json:"primaryKeyColumns,omitempty"`
	Nulls      bool       `json:"enableColumnBasedNullHandling,omitempty"`
}

type fieldDoc struct {
	Name        string `json:"name"`
	Type        string `json:"dataType"`
	SingleValue bool   `json:"singleValueField,omitempty"`
	NotNull     bool   `json:"notNull,omitempty"`
	Default     any    `json:"defaultNullValue,omitempty"`
	Format      string `json:"format,omitempty"`
	Granularity string `json:"granularity,omitempty"`
	Path        string `json:"path,omitempty"`
}

func (h *tableapiService) listSchemas(*http.Request) (any, error) {
	names := schemaNames(h.Cluster.State())
	slices.Sort(names)
	return append([]string{}, names...), nil
}

// schemaOf parses a schema from the body or, as Pinot's tools send it, from a form part.
func schemaOf(r *http.Request) (*definition, error) {
	body, err := fileOf(r)
	if err != nil {
		return nil, err
	}
	r.Body = io.NopCloser(body)
	b, err := readBody(r)
	if err != nil {
		return nil, err
	}
	return readSchema(b)
}

func (h *tableapiService) postSchema(r *http.Request) (any, error) {
	override, err := boolParam(r, "override", true)
	if err != nil {
		return nil, err
	}
	d, err := schemaOf(r)
	if err != nil {
		return nil, err
	}
	force, err := boolParam(r, "force", false)
	if err != nil {
		return nil, err
	}
	if err := h.Tables.putSchema(r.Context(), d, !override, force); err != nil {
		return nil, err
	}
	return changed(d.name+" successfully added", d.warnings), nil
}

func (h *tableapiService) validateSchema(r *http.Request) (any, error) {
	d, err := schemaOf(r)
	if err != nil {
		return nil, err
	}
	doc, err := d.schema.PinotJSON()
	return json.RawMessage(doc), err
}

func (h *tableapiService) getSchema(r *http.Request) (any, error) {
	name := r.PathValue("schema")
	s := h.Cluster.State().Schema(name)
	if s == nil {
		return nil, notFound("schema %q does not exist%s", name, didYouMean(name, schemaNames(h.Cluster.State())))
	}
	return json.RawMessage(s.Json), nil
}

func (h *tableapiService) replaceSchema(r *http.Request) (any, error) {
	name := r.PathValue("schema")
	d, err := schemaOf(r)
	switch {
	case err != nil:
		return nil, err
	case d.name != name:
		return nil, invalid("schemaName %q differs from the name %q in the path", d.name, name)
	case h.Cluster.State().Schema(name) == nil:
		return nil, notFound("schema %q does not exist%s", name, didYouMean(name, schemaNames(h.Cluster.State())))
	}
	force, err := boolParam(r, "force", false)
	if err != nil {
		return nil, err
	}
	if err := h.Tables.putSchema(r.Context(), d, false, force); err != nil {
		return nil, err
	}
	return changed(d.name+" successfully added", d.warnings), nil
}

func (h *tableapiService) removeSchema(r *http.Request) (any, error) {
	name := r.PathValue("schema")
	if err := h.Tables.deleteSchema(r.Context(), name); err != nil {
		return nil, err
	}
	return changed("Schema "+name+" deleted", nil), nil
}

// clientSchema prints a table's schema for Pinot's clients.
func clientSchema(b []byte) (json.RawMessage, error) {
	s, _, err := schema.ParsePinotSchema(b)
	if err != nil {
		return nil, err
	}
	doc, err := s.PinotClientJSON()
	return doc, err
}
