package tableapi

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/security/auth"
)

func (h *Handlers) schemaRoutes() []httpapi.Route {
	const one = "/schemas/{schema}"
	force := [2]string{"force", "if true, allow dropping columns from a live table"}
	return []httpapi.Route{
		{Method: "GET", Path: "/schemas", Summary: "List schemas", Out: []string{}, Handle: h.listSchemas},
		{
			Method:  "POST",
			Path:    "/schemas",
			Summary: "Create or update a schema",
			Body:    true,
			Params:  [][2]string{{"override", "if false, reject the request if the schema exists; default true"}, force},
			In:      schemaDoc{},
			Out:     rest.Change{},
			Handle:  h.postSchema,
		},
		{Method: "POST", Path: "/schemas/validate", Summary: "Validate a schema", ReadOnly: true, In: schemaDoc{}, Out: schemaDoc{}, Handle: h.validateSchema},
		{Method: "GET", Path: one, Summary: "Get a schema as it was submitted", Out: schemaDoc{}, Handle: h.getSchema},
		{
			Method:  "PUT",
			Path:    one,
			Summary: "Update a schema. You can add, widen and drop columns even while a table uses the schema",
			Params:  [][2]string{force},
			In:      schemaDoc{},
			Out:     rest.Change{},
			Handle:  h.replaceSchema,
		},
		{Method: "DELETE", Path: one, Summary: "Delete a schema that no table uses", Out: rest.Change{}, Handle: h.removeSchema},
		{Method: "GET", Path: "/schemas/info", Summary: "List schemas with their column counts", Out: schemasInfo{}, Handle: h.schemasInfo},
	}
}

// schemaDoc describes Pinot's schema for OpenAPI. Responses contain the document as submitted, or
// a translation if the schema has since been changed in another way.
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

func (h *Handlers) listSchemas(*http.Request) (any, error) {
	names := lookup.SchemaNames(h.Cluster.State())
	slices.Sort(names)
	return append([]string{}, names...), nil
}

// schemaOf parses a schema from the body or, as Pinot's tools send it, from a form part.
func schemaOf(r *http.Request) (*tables.Definition, error) {
	body, err := httpapi.UploadedFile(r)
	if err != nil {
		return nil, err
	}
	r.Body = io.NopCloser(body)
	b, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	return tables.ParseSchema(b)
}

func (h *Handlers) postSchema(r *http.Request) (any, error) {
	override, err := httpapi.BoolParam(r, "override", true)
	if err != nil {
		return nil, err
	}
	d, err := schemaOf(r)
	if err != nil {
		return nil, err
	}
	force, err := httpapi.BoolParam(r, "force", false)
	if err != nil {
		return nil, err
	}
	if err := h.Tables.PutSchema(r.Context(), d, !override, force); err != nil {
		return nil, err
	}
	return httpapi.Changed(d.Name+" successfully added", d.Warnings), nil
}

// maxValidatedBytes limits the schemas that users other than administrators may validate. Validation takes
// quadratic time in the number of columns, and cannot be interrupted.
const maxValidatedBytes = 256 << 10

func (h *Handlers) validateSchema(r *http.Request) (any, error) {
	if !auth.IsAdmin(r.Context()) {
		r.Body = http.MaxBytesReader(nil, r.Body, maxValidatedBytes)
	}
	d, err := schemaOf(r)
	if err != nil {
		return nil, err
	}
	doc, err := pinotconf.MarshalSchema(d.Schema)
	return json.RawMessage(doc), err
}

func (h *Handlers) getSchema(r *http.Request) (any, error) {
	name := r.PathValue("schema")
	s := h.Cluster.State().Schema(name)
	if s == nil {
		return nil, apierr.NotFound("schema %q does not exist%s", name, apierr.DidYouMean(name, lookup.SchemaNames(h.Cluster.State())))
	}
	doc, err := clusterstate.SchemaDocument(s)
	return json.RawMessage(doc), err
}

func (h *Handlers) replaceSchema(r *http.Request) (any, error) {
	name := r.PathValue("schema")
	d, err := schemaOf(r)
	switch {
	case err != nil:
		return nil, err
	case d.Name != name:
		return nil, apierr.Invalid("schemaName %q differs from the name %q in the path", d.Name, name)
	case h.Cluster.State().Schema(name) == nil:
		return nil, apierr.NotFound("schema %q does not exist%s", name, apierr.DidYouMean(name, lookup.SchemaNames(h.Cluster.State())))
	}
	force, err := httpapi.BoolParam(r, "force", false)
	if err != nil {
		return nil, err
	}
	if err := h.Tables.PutSchema(r.Context(), d, false, force); err != nil {
		return nil, err
	}
	return httpapi.Changed(d.Name+" successfully added", d.Warnings), nil
}

func (h *Handlers) removeSchema(r *http.Request) (any, error) {
	name := r.PathValue("schema")
	if err := h.Tables.DeleteSchema(r.Context(), name); err != nil {
		return nil, err
	}
	return httpapi.Changed("Schema "+name+" deleted", nil), nil
}

// clientSchema converts a stored schema to the JSON that Pinot's clients expect.
func clientSchema(stored *pb.Schema) (json.RawMessage, error) {
	s, err := clusterstate.DecodeSchema(stored)
	if err != nil {
		return nil, err
	}
	doc, err := pinotconf.MarshalClientSchema(s)
	return doc, err
}

type schemaInfo struct {
	Name       string `json:"schemaName"`
	Dimensions int    `json:"numDimensionFields"`
	DateTimes  int    `json:"numDateTimeFields"`
	Metrics    int    `json:"numMetricFields"`
	Complex    int    `json:"numComplexFields"`
}

type schemasInfo struct {
	Schemas []schemaInfo `json:"schemasInfo"`
	Missing []string     `json:"uncachedSchemas"`
}

func (h *Handlers) schemasInfo(*http.Request) (any, error) {
	out := schemasInfo{[]schemaInfo{}, []string{}}
	for s := range h.Cluster.State().Schemas() {
		info := schemaInfo{Name: s.Name}
		for _, c := range s.Columns {
			*[]*int{&info.Dimensions, &info.Metrics, &info.DateTimes}[c.Role]++
		}
		out.Schemas = append(out.Schemas, info)
	}
	return out, nil
}
