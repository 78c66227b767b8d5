package proxy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// statementTimeout limits the statements of Execute, so that a frozen broker cannot block them forever.
const statementTimeout = 30 * time.Minute

// lockTimeout keeps a user's idle transaction from blocking the refreshes of other views. It outlasts the locks of a
// crashed broker.
const lockTimeout = 20 * time.Second

// ErrBrokerLost means that a broker accepted a connection and closed it without a response, as it does when it crashes.
var ErrBrokerLost = errors.New("lost the connection")

// Execute runs a statement in PostgreSQL's dialect, with the cluster's privileges, on a broker that serves
// the given tables. It returns the notices. The error is api.ErrUnavailable or api.ErrConflict if a retry may succeed.
func (c *Client) Execute(ctx context.Context, tables []*pb.Table, statement string) (notices []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	// Override the defaults from ALTER DATABASE that would make the statement read incomplete or old data.
	settings := map[string]any{
		"allow_partial": "off", "read_consistency": "linearizable", "default_transaction_isolation": "read committed",
		"default_transaction_read_only": "off", "statement_timeout": statementTimeout.Milliseconds(),
		"lock_timeout": lockTimeout.Milliseconds(),
	}
	request := map[string]any{"sql": statement, "settings": settings}
	res, err := c.postQuery(ctx, slices.Collect(slices.Chunk(tables, 1)), request)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	var outcome struct {
		Error, SQLState string
		Warnings        []string
	}
	switch err := json.NewDecoder(io.LimitReader(res.Body, maxResponseBytes)).Decode(&outcome); {
	case res.StatusCode == http.StatusOK:
		return outcome.Warnings, nil
	case err != nil:
		return nil, fmt.Errorf("could not read the broker's response with status %s: %w", res.Status, err)
	case outcome.SQLState == "55P03": // see lockTimeout
		return nil, api.Errorf(http.StatusServiceUnavailable, "%s", outcome.Error)
	case res.StatusCode == http.StatusConflict && !strings.HasPrefix(outcome.SQLState, "40"):
		return nil, errors.New(outcome.Error) // for example a constraint violation, which a retry would repeat
	}
	return nil, api.Errorf(res.StatusCode, "%s", outcome.Error)
}

// postQuery sends a JSON request with the cluster secret to a broker that serves tables (see ServesAll).
// The caller closes the response body.
func (c *Client) postQuery(ctx context.Context, tables [][]*pb.Table, request any) (*http.Response, error) {
	brokers := slices.DeleteFunc(c.LiveBrokers(ctx), func(in *pb.Instance) bool { return !ServesAll(in, tables) })
	if len(brokers) == 0 {
		return nil, api.Errorf(http.StatusServiceUnavailable, "no broker is available to query the materialized view's source tables")
	}
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	broker := brokers[c.NextBrokerIndex()%len(brokers)]
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+broker.HttpAddr+"/v1/query", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+c.Secret)
	req.Header.Set("Accept", "application/json")
	res, err := c.HTTP.Do(req)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) {
		return nil, fmt.Errorf("%w to %w", ErrBrokerLost, api.Errorf(http.StatusServiceUnavailable, "broker %s: %v", broker.Id, err))
	}
	if err != nil {
		return nil, api.Errorf(http.StatusServiceUnavailable, "could not reach broker %s: %v", broker.Id, err)
	}
	return res, nil
}

// SQLName quotes and qualifies the name that a table or view has in the cluster state.
func SQLName(raw string) string {
	space, name := schema.SplitSchema(raw)
	return sqlquote.Ident(cmp.Or(space, schema.PublicSchema)) + "." + sqlquote.Ident(name)
}
