package schema

import (
	"fmt"
	"strings"
)

// SplitTableName cuts _REALTIME or _OFFLINE off a table name.
func SplitTableName(name string) (raw string, typ TableType) {
	for _, t := range []TableType{Realtime, Offline} {
		if raw, ok := strings.CutSuffix(name, "_"+string(t)); ok && raw != "" {
			return raw, t
		}
	}
	return name, ""
}

// Mentioned reports whether any of names refers to relation under Pinot's rules: case-insensitive,
// with an optional type suffix.
func Mentioned(names []string, relation string) bool {
	for _, name := range names {
		for _, typ := range []TableType{"", "_" + Realtime, "_" + Offline} {
			if strings.EqualFold(name, relation+string(typ)) {
				return true
			}
		}
	}
	return false
}

// PublicSchema is the SQL schema of unqualified tables.
const PublicSchema = "public"

// SplitSchema splits a raw table name into its SQL schema ("" for public) and unqualified name. For
// example, sales.orders is table orders in schema sales, which Pinot calls a database.
func SplitSchema(raw string) (space, name string) {
	space, name, ok := strings.Cut(raw, ".")
	if !ok {
		return "", raw
	}
	return space, name
}

// JoinSchema returns the raw name of a table in an SQL schema.
func JoinSchema(space, name string) string {
	if space == "" || space == PublicSchema {
		return name
	}
	return space + "." + name
}

// maxNameBytes bounds table names, which become parts of file names.
const maxNameBytes = 128

// CheckTableName rejects raw names that would be ambiguous in SQL, URLs or segment names.
func CheckTableName(raw string) error {
	_, suffix := SplitTableName(raw)
	switch {
	case raw == "":
		return fmt.Errorf("is missing")
	case len(raw) > maxNameBytes:
		return fmt.Errorf("is longer than %d bytes", maxNameBytes)
	case suffix != "":
		return fmt.Errorf("%q ends in _%s, which is a reserved table type suffix", raw, suffix)
	case strings.HasPrefix(raw, "$"):
		return fmt.Errorf("%q begins with $, which is reserved", raw)
	}
	space, name := SplitSchema(raw)
	if space == "" && name != raw || name == "" || strings.Contains(name, ".") {
		return fmt.Errorf("%q must be of the form name or schema.name", raw)
	}
	for _, c := range raw {
		if c < ' ' || c == 0x7f || strings.ContainsRune(`/\%"`, c) || c == '\ufffd' {
			return fmt.Errorf("%q contains %q", raw, c)
		}
	}
	return nil
}
