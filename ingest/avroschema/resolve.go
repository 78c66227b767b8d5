package avroschema

import "slices"

// ApplyAliases maps Avro fields to columns through their aliases. names holds the field names of
// record t and is updated in place: a name that matches no column is replaced with the field's
// first alias that matches an unused column. column looks up a column by name and returns nil if
// there is none.
func ApplyAliases[C any](t *Type, names []string, column func(name string) *C) {
	used := map[*C]bool{nil: true}
	for _, name := range names {
		used[column(name)] = true
	}
	for i, f := range t.Fields {
		for _, alias := range f.aliases {
			if c := column(alias); !used[c] && column(names[i]) == nil {
				names[i], used[c] = alias, true
			}
		}
	}
}

// Resolve modifies writer according to a schema from ParseReader, as in "Schema Resolution" of the
// Avro specification: fields are renamed by the reader's aliases, and the reader's missing fields
// are appended if they have defaults. Unlike in the specification, no field is dropped or converted,
// because the table's columns decide that.
//
// Resolve reports whether it has added a field. The writer's records then match the modified type only
// once Type.Defaults has been inserted after each of them, at any depth.
func Resolve(writer, reader *Type) (added bool) {
	records := map[*Type]bool{}
	resolve(writer, reader, records)
	for t := range records {
		added = added || t.Added > 0
	}
	return added
}

func resolve(w, r *Type, seen map[*Type]bool) {
	for _, option := range w.Options {
		resolve(option, r, seen)
	}
	if r = matchingBranch(w, r); r == nil || seen[w] {
		return
	}
	if w.Items != nil {
		resolve(w.Items, r.Items, seen)
	}
	if w.Kind != Record {
		return
	}
	seen[w] = true
	position := map[string]int{}
	for i, f := range w.Fields {
		position[f.Name] = i
	}
	taken := map[string]bool{} // An exact name takes precedence over an alias.
	for _, f := range r.Fields {
		taken[f.Name] = true
	}
	for _, f := range r.Fields {
		at, found := position[f.Name]
		for _, alias := range f.aliases {
			if i, ok := position[alias]; ok && !found && !taken[alias] {
				at, found, taken[alias] = i, true, true
			}
		}
		if found {
			w.Fields[at].Name = f.Name
			resolve(w.Fields[at].Type, f.Type, seen)
		} else if f.hasDefault {
			w.Fields, w.Defaults = append(w.Fields, f), append(w.Defaults, f.defaultBytes...)
			w.Added++
		}
	}
}

// matchingBranch returns r, or the branch of r, that reads values of type w. It returns nil if there
// is none. Records match by unqualified name or alias.
func matchingBranch(w, r *Type) *Type {
	for _, t := range append([]*Type{r}, r.Options...) {
		if t.Kind == w.Kind && (w.Kind != Record || slices.ContainsFunc(t.names, func(n string) bool { return slices.Contains(w.names, n) })) {
			return t
		}
	}
	return nil
}
