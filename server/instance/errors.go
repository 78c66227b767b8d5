package instance

import "errors"

// ErrNoTable is returned when the table being read has been dropped.
var ErrNoTable = errors.New("the table no longer exists")
