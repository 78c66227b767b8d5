package clusterstate

// AtStreamEnd reports whether a lag, in records and in milliseconds, shows that a consumer had no more
// records to read. A negative lag is unknown, and proves nothing.
func AtStreamEnd(records, millis int64) bool { return records == 0 || records < 0 && millis == 0 }
