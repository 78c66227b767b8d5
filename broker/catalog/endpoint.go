package catalog

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/security/access"
)

// The names in the SET clauses of CREATE FUNCTION that publish a function. With PostgreSQL's syntax
// for function settings, pg_dump preserves them.
const (
	SettingPublished = "endpoint.published"
	SettingCacheTime = "endpoint.cache_time"
)

// Endpoint is a SQL function that is published as a GET URL.
type Endpoint struct {
	// Function has the function's schema and name, and is the object of GRANT EXECUTE.
	Function   access.Object
	Comment    string
	Parameters []EndpointParameter
	Columns    []plan.OutCol
	// CacheTime is how long a response may be reused; 0 disables caching.
	CacheTime time.Duration
	// Overloaded is true if another function in the schema has the same name. CREATE FUNCTION prevents
	// that, except in concurrent transactions.
	Overloaded bool
}

// EndpointParameter is a parameter of an Endpoint.
type EndpointParameter struct {
	Name string
	Type schema.Type
	// Default is a SQL expression, or "" if the parameter is required.
	Default string
}

// Name returns the endpoint's name in its URL, which includes the schema unless that is public.
func (e *Endpoint) Name() string {
	if e.Function.Schema == schema.PublicSchema {
		return e.Function.Name
	}
	return e.Function.Schema + "." + e.Function.Name
}

// Endpoint returns the published function with the given schema and name, or nil. Like a call in
// SQL, it ignores case.
func (c *Catalog) Endpoint(space, name string) *Endpoint {
	s := c.snapshot()
	for _, o := range s.functions[strings.ToLower(name)] {
		if o.Published && strings.EqualFold(o.namespace, space) {
			return s.endpoint(o)
		}
	}
	return nil
}

// Endpoints returns all published functions.
func (c *Catalog) Endpoints() (out []*Endpoint) {
	s := c.snapshot()
	for _, name := range slices.Sorted(maps.Keys(s.functions)) {
		for _, o := range s.functions[name] {
			if o.Published {
				out = append(out, s.endpoint(o))
			}
		}
	}
	return out
}

func (s *snapshot) endpoint(o *object) *Endpoint {
	e := &Endpoint{
		Function:  access.Object{Kind: access.Function, ID: o.Id, Name: o.name, Schema: o.namespace},
		Comment:   s.comments[commentKey{o.Id, 0}],
		CacheTime: o.CacheTime,
		Overloaded: slices.ContainsFunc(s.functions[strings.ToLower(o.name)], func(other *object) bool {
			return other != o && strings.EqualFold(other.namespace, o.namespace)
		}),
	}
	for _, a := range o.Args {
		e.Parameters = append(e.Parameters, EndpointParameter{Name: a.Name, Type: columnOf(a).Type, Default: a.Default})
	}
	for _, c := range o.Columns {
		e.Columns = append(e.Columns, columnOf(c))
	}
	if len(e.Columns) == 0 {
		e.Columns = append(e.Columns, columnOf(Column{Name: o.name, Type: o.Returns}))
	}
	return e
}

// functionSettings returns the SET clauses of a function as in pg_proc.proconfig: name=value.
func (d *Definition) functionSettings() (out []string) {
	if d.Published {
		out = append(out, SettingPublished+"=on")
	}
	if d.CacheTime > 0 {
		out = append(out, SettingCacheTime+"="+d.CacheTime.String())
	}
	return out
}
