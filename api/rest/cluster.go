package rest

import (
	"context"
	"io"
	"net/http"
	"time"
)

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

// TableInfo is the size and ingestion status of a table or view.
type TableInfo struct {
	Name string `json:"name"`
	Kind string `json:"kind,omitempty" enum:"table,view,materialized view"`
	// Type is REALTIME or OFFLINE, or "" for a view that stores no rows of its own.
	Type      string `json:"type"`
	Segments  int    `json:"segments"`
	Consuming int    `json:"consuming"`
	Rows      uint64 `json:"rows"`
	Bytes     uint64 `json:"bytes"`
	// Uncounted is the number of consuming segments whose size no server has reported. Rows and
	// Bytes omit these segments.
	Uncounted int `json:"uncounted"`
	// The ingestion rate, and the lag and freshness of the slowest partition (-1 if unknown).
	RowsPerSecond float64 `json:"rowsPerSecond"`
	Lag           int64   `json:"lagMillis"`
	Freshness     int64   `json:"freshnessMillis"`
	// Problem explains why rows are missing, or is "".
	Problem string `json:"problem"`
}

// ControllerList is the response of the /v1/controllers endpoints.
type ControllerList struct {
	Status      string           `json:"status,omitempty"`
	Controllers []ControllerInfo `json:"controllers"`
	Warnings    []string         `json:"warnings"`
}

// ControllerInfo describes a controller and its Raft membership.
type ControllerInfo struct {
	ID    string `json:"id"`
	State string `json:"state"`
	Alive bool   `json:"alive"`
	Index uint64 `json:"index"`
	Raft  string `json:"raftAddress"`
	HTTP  string `json:"httpAddress"`
	Build string `json:"version"`
}

// InstanceInfo is an instance with its last heartbeat.
type InstanceInfo struct {
	ID            string            `json:"id"`
	Role          string            `json:"role"`
	Host          string            `json:"host"`
	Port          uint32            `json:"port"`
	HTTPAddr      string            `json:"httpAddr"`
	Tags          []string          `json:"tags"`
	Build         string            `json:"build"`
	Alive         bool              `json:"alive"`
	State         string            `json:"state"`
	Leader        bool              `json:"leader"`
	LastHeartbeat int64             `json:"lastHeartbeatMillis"` // age of the last heartbeat; -1 if the lead controller has received none
	Health        map[string]string `json:"health"`
	ResidentBytes uint64            `json:"residentBytes"`
	Draining      bool              `json:"draining"` // its process is stopping
	Drained       bool              `json:"drained"`  // an operator is moving its segments away
	CPU           float64           `json:"cpu"`      // utilization from 0 to 1; -1 if unknown
	DiskUsed      uint64            `json:"diskUsedBytes"`
	DiskTotal     uint64            `json:"diskTotalBytes"` // disk capacity; 0 if unknown
	Pool          string            `json:"pool"`
}

// TenantInfo counts the instances of a tenant.
type TenantInfo struct {
	Name    string `json:"name"`
	Brokers int    `json:"brokers"`
	Servers int    `json:"servers"`
}

// Overview is the response to GET /v1/overview.
type Overview struct {
	ClusterID   string         `json:"clusterId"`
	Version     string         `json:"version"`
	Leader      string         `json:"leader"`
	Index       uint64         `json:"index"`
	Counts      map[string]int `json:"counts"`
	Controllers []InstanceInfo `json:"controllers"`
	Brokers     []InstanceInfo `json:"brokers"`
	Servers     []InstanceInfo `json:"servers"`
	Minions     []InstanceInfo `json:"minions"`
	Tenants     []TenantInfo   `json:"tenants"`
	Tables      []TableInfo    `json:"tables"`
}
