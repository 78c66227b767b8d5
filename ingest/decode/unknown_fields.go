package decode

// keepsUnknown reports whether the unmatched keys at n go to a column (schema.UnknownFieldsPath).
func (d *jsonDecoder) keepsUnknown(n *node) bool { return n == &d.root && n.at.unknownColumn != nil }

// beginUnknown appends a field's name to the JSON object that collects the row's unmatched fields.
// The caller then appends the value. It returns false if the field must not be stored. A field that
// differs from a column's name only in case is never stored, because that would bypass the column's
// privacy rule, such as hashing.
func (d *jsonDecoder) beginUnknown(n *node, name string) bool {
	if !d.keepsUnknown(n) || n.find([]byte(name)) != nil {
		return false
	}
	n.at.unknown = append(AppendQuoted(append(n.at.unknown, ','), []byte(name)), ':')
	return true
}

// beginMisfit is like beginUnknown for a value that column t has rejected. If t is an automatic
// column, it gets a NULL, and the value stays among the unknown fields.
func (d *jsonDecoder) beginMisfit(t *target) bool {
	root := d.root.at
	if !t.automatic || root.unknownColumn == nil || t.at != root || t.replace(&t.null) != "" {
		return false
	}
	root.unknown = append(AppendQuoted(append(root.unknown, ','), []byte(t.name)), ':')
	return true
}

// storeUnknown appends the row's unknown fields to their column. It returns false on a rejection.
func (d *jsonDecoder) storeUnknown(l *level) bool {
	l.unknown[0] = '{'
	l.unknown = append(l.unknown, '}')
	// Limit the total size per record. A CSV record can have many rows, and the JSON for each row
	// repeats the field names, so the output can be far larger than the input.
	if v := l.unknownColumn.vec; l.row > l.mark && len(v.Data)-int(v.Offsets[l.mark]) > maxTextBytes {
		return d.reject(l.unknownColumn, errLongText.Error()) >= 0
	}
	// The names can also come from a header or a schema, which the size of the batch's records does not include.
	if d.growth.batch += len(l.unknown); !d.growth.charge(len(l.unknown)) {
		return d.reject(l.unknownColumn, reasonGrowth) >= 0
	}
	return d.field(l.unknown, 0, l.unknownColumn, 0) >= 0
}
