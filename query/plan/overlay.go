package plan

import "context"

// Overlay is a catalog that adds relations to another catalog, for example the rows that a
// statement has written. Everything else resolves as in Base.
type Overlay struct {
	Base Catalog
	// Relations are found by their exact, unqualified names, and hide relations of Base. Use
	// sql.HiddenName for the names if the client wrote any part of the statement.
	Relations map[string]*Relation
}

// Relation implements Catalog.
func (o Overlay) Relation(ctx context.Context, schemaName, name string, quoted bool) (*Relation, error) {
	if r := o.Relations[name]; r != nil && schemaName == "" {
		return r, nil
	}
	return o.Base.Relation(ctx, schemaName, name, quoted)
}

// RelationNames implements Catalog. The added relations are internal, so they are not suggested.
func (o Overlay) RelationNames() []string { return o.Base.RelationNames() }

// Functions implements Catalog.
func (o Overlay) Functions(schemaName, name string) []*Function {
	return o.Base.Functions(schemaName, name)
}

// EmptyCatalog is a catalog without relations and functions. Test doubles can embed it.
type EmptyCatalog struct{}

// Relation implements Catalog.
func (EmptyCatalog) Relation(context.Context, string, string, bool) (*Relation, error) {
	return nil, nil
}

// RelationNames implements Catalog.
func (EmptyCatalog) RelationNames() []string { return nil }

// Functions implements Catalog.
func (EmptyCatalog) Functions(string, string) []*Function { return nil }
