// Package pinotconf parses, validates, prints and edits Pinot's JSON documents for schemas, tables
// and logical tables. The controller stores table definitions in this form, including those created
// with SQL. Parsing yields the values of package schema; errors and warnings name the JSON path of
// the setting.
package pinotconf
