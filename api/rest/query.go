package rest

import (
	"context"
	"errors"
)

// queryResponse is the subset of Pinot's query response that the CLI reads, with rows of type R.
type queryResponse[R any] struct {
	ResultTable struct {
		Rows []R `json:"rows"`
	} `json:"resultTable"`
	Exceptions []struct {
		Message string `json:"message"`
	} `json:"exceptions"`
}

// Query runs a statement in Pinot's dialect through the controller and decodes each row into an R.
// If the statement fails, the error is its first exception.
func Query[R any](ctx context.Context, c *Client, sql string) ([]R, error) {
	var a queryResponse[R]
	if err := c.Call(ctx, "POST", "/sql", map[string]string{"sql": sql}, &a); err != nil {
		return nil, err
	}
	if len(a.Exceptions) > 0 {
		return nil, errors.New(a.Exceptions[0].Message)
	}
	return a.ResultTable.Rows, nil
}
