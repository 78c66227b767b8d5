// Package pinotconf parses, validates and prints Pinot's JSON documents for schemas, tables and
// logical tables. The controller stores table configs in this form, including those of tables that
// were created with SQL. Parsing yields the values of package schema; errors and warnings name the
// JSON path of the setting.
package pinotconf
