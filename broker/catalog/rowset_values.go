package catalog

// nullIfZero maps 0 to NULL.
func nullIfZero[T int32 | uint64 | float64](x T) any {
	if x == 0 {
		return nil
	}
	return x
}

// listOrNull returns a list as a column value, or NULL if the list is empty.
func listOrNull[T any](list []T) any {
	if len(list) == 0 {
		return nil
	}
	return list
}

// ifKnown returns v if known, and NULL otherwise.
func ifKnown[T any](known bool, v T) any {
	if !known {
		return nil
	}
	return v
}

// yesNo formats a boolean as information_schema's yes_or_no domain.
func yesNo(yes bool) string {
	if yes {
		return "YES"
	}
	return "NO"
}

// nullIfNegative maps a negative count, which means unknown, to NULL.
func nullIfNegative(n int64) any {
	if n < 0 {
		return nil
	}
	return n
}
