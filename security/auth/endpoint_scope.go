package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
)

// EndpointScope restricts a token to endpoints. It maps the name of each, spelled as in its URL, to the
// parameters that the token fixes. Nil means no restriction.
type EndpointScope map[string]url.Values

// ErrOutOfScope rejects a valid token for anything but a call of one of its endpoints.
const ErrOutOfScope = loginError("the token is valid only for the endpoints that it names")

// allows reports whether a login may call an endpoint or, if that is "", do anything else.
func (s EndpointScope) allows(endpoint string) bool {
	_, named := s[endpoint]
	return s == nil || named && endpoint != ""
}

// UnmarshalJSON implements json.Unmarshaler. It rejects null and empty lists at every level, because an
// application that failed to find a value must not get a token without the restriction.
func (s *EndpointScope) UnmarshalJSON(text []byte) error {
	var endpoints map[string]map[string]json.RawMessage
	if json.Unmarshal(text, &endpoints) != nil || len(endpoints) == 0 {
		return errors.New(`"endpoints" must map at least one endpoint to its fixed parameters, as in {"top_paths": {}}`)
	}
	scope := EndpointScope{}
	for endpoint, parameters := range endpoints {
		if endpoint == "" || parameters == nil {
			return fmt.Errorf("endpoint %q must have a name and an object of fixed parameters, which can be {}", endpoint)
		}
		scope[endpoint] = url.Values{}
		for name, value := range parameters {
			var elements []json.RawMessage
			if json.Unmarshal(value, &elements) != nil || len(elements) == 0 {
				elements = []json.RawMessage{value}
			}
			for _, element := range elements {
				text, ok := scalarText(element)
				if !ok {
					return fmt.Errorf("parameter %q of endpoint %q must be a string, a number, a boolean or a non-empty array of them", name, endpoint)
				}
				scope[endpoint].Add(name, text)
			}
		}
	}
	*s = scope
	return nil
}

// scalarText returns the text of a valid JSON string, number or boolean. A number keeps all its digits.
func scalarText(value json.RawMessage) (text string, ok bool) {
	switch value[0] {
	case '{', '[', 'n':
		return "", false
	case '"':
		err := json.Unmarshal(value, &text)
		return text, err == nil
	}
	return string(value), true
}
