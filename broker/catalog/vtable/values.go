package vtable

// NullIfZero maps 0 to NULL.
func NullIfZero[T int32 | uint64 | float64](x T) any {
	if x == 0 {
		return nil
	}
	return x
}

// ListOrNull returns a list as a column value, or NULL if the list is empty.
func ListOrNull[T any](list []T) any {
	if len(list) == 0 {
		return nil
	}
	return list
}

// IfKnown returns v if known, and NULL otherwise.
func IfKnown[T any](known bool, v T) any {
	if !known {
		return nil
	}
	return v
}

// YesNo formats a boolean as information_schema's yes_or_no domain.
func YesNo(yes bool) string {
	if yes {
		return "YES"
	}
	return "NO"
}

// NullIfNegative maps a negative count, which means unknown, to NULL.
func NullIfNegative(n int64) any {
	if n < 0 {
		return nil
	}
	return n
}
