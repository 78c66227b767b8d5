// Package textio implements the text input and output of every type, as PostgreSQL's typinput and
// typoutput functions do. ParseText and FormatText are the entry points for literals, casts, COPY
// and the wire protocol.
package textio
