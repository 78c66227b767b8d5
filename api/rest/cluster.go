package rest

import (
	"context"
	"io"
	"net/http"
	"time"
)

// Overview summarizes a cluster.
type Overview struct {
	Controllers, Brokers, Servers, Minions []struct {
		ID, Build string
		Tags      []string
		Alive     bool
	}
	Tables []struct {
		Name, Type  string
		Segments    int
		Rows, Bytes int64
	}
	Tenants []struct {
		Name             string
		Brokers, Servers int
	}
}

// Overview returns the cluster's instances, tables and tenants.
func (c *Client) Overview(ctx context.Context) (res Overview, err error) {
	err = c.Do(ctx, "GET", "/v1/overview", nil, &res)
	return res, err
}

// CheckHealth returns an error unless the health endpoint at url responds with status 200 within 4
// seconds. It sends no password or token, because an unrelated process may be listening there.
func CheckHealth(ctx context.Context, c *http.Client, url string) error {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	if err != nil {
		return err
	}
	req.Close = true
	res, err := c.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	if res.StatusCode != http.StatusOK {
		return NewError(res.StatusCode, raw)
	}
	return err
}
