// Package textio implements the text input and output of every type, as PostgreSQL's typinput and
// typoutput functions do. ParseText and FormatText are the entry points for literals, casts, COPY
// and the wire protocol.
//
// "Styles" are the session settings that affect the text format: DateStyle, IntervalStyle,
// bytea_output and extra_float_digits. A "reg type" is an OID alias type, such as regclass.
package textio
