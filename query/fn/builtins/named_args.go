package builtins

// param is a named parameter with the text of its default value, if any.
type param struct{ name, def string }

// paramNames lists the parameters of the functions that accept named arguments.
var paramNames = map[string][]param{
	"make_interval":          {{"years", "0"}, {"months", "0"}, {"weeks", "0"}, {"days", "0"}, {"hours", "0"}, {"mins", "0"}, {"secs", "0.0"}},
	"make_date":              {{"year", ""}, {"month", ""}, {"day", ""}},
	"make_time":              {{"hour", ""}, {"min", ""}, {"sec", ""}},
	"make_timestamp":         {{"year", ""}, {"month", ""}, {"mday", ""}, {"hour", ""}, {"min", ""}, {"sec", ""}},
	"make_timestamptz":       {{"year", ""}, {"month", ""}, {"mday", ""}, {"hour", ""}, {"min", ""}, {"sec", ""}, {"timezone", ""}},
	"jsonb_set":              {{"jsonb_in", ""}, {"path", ""}, {"replacement", ""}, {"create_if_missing", "true"}},
	"jsonb_insert":           {{"jsonb_in", ""}, {"path", ""}, {"replacement", ""}, {"insert_after", "false"}},
	"jsonb_path_exists":      {{"target", ""}, {"path", ""}, {"vars", "{}"}, {"silent", "false"}},
	"jsonb_path_match":       {{"target", ""}, {"path", ""}, {"vars", "{}"}, {"silent", "false"}},
	"jsonb_path_query":       {{"target", ""}, {"path", ""}, {"vars", "{}"}, {"silent", "false"}},
	"jsonb_path_query_array": {{"target", ""}, {"path", ""}, {"vars", "{}"}, {"silent", "false"}},
	"jsonb_path_query_first": {{"target", ""}, {"path", ""}, {"vars", "{}"}, {"silent", "false"}},
	"parse_ident":            {{"str", ""}, {"strict", "true"}},
}

// Params returns a function's parameter names and the text of their defaults ("" for none). Both
// are nil if the function does not accept named arguments.
func Params(function string) (names, defaults []string) {
	for _, p := range paramNames[function] {
		names, defaults = append(names, p.name), append(defaults, p.def)
	}
	return names, defaults
}
