// Package domain builds global dictionaries. Dictionary IDs are local to a segment; a global
// dictionary maps them to codes that are valid across segments, so that GROUP BY and DISTINCT can
// work on integers. A column's global dictionary (its domain) is cached across queries.
//
// Lock order: domain.mu before Cache.mu and the mutex of cache.Cache.
package domain
