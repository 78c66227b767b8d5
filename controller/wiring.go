package controller

import (
	"net/http"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/auditlog"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/httpapi/authapi"
	"github.com/alluviumdb/alluvium/controller/httpapi/clusterapi"
	"github.com/alluviumdb/alluvium/controller/httpapi/dashboardapi"
	"github.com/alluviumdb/alluvium/controller/httpapi/ingestapi"
	"github.com/alluviumdb/alluvium/controller/httpapi/placementapi"
	"github.com/alluviumdb/alluvium/controller/httpapi/segmentapi"
	"github.com/alluviumdb/alluvium/controller/httpapi/tableapi"
	"github.com/alluviumdb/alluvium/controller/httpapi/taskapi"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/placement"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/status"
	"github.com/alluviumdb/alluvium/controller/subtasks"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/security/audit"
	"github.com/alluviumdb/alluvium/security/auth"
)

// wireServices creates the services, lowest layer first. Each receives only what it uses.
func (c *Controller) wireServices() {
	cfg := &c.cfg
	budget := resource.Process().State(cfg.Standalone)
	beforeAppend := func(cmd *pb.Command) {
		cmd.BufferLimits = &pb.BufferLimits{RecentKeyBytes: uint64(budget.RecentKeys), AuditBytes: uint64(budget.Audit)}
		c.placement.AssignServers(cmd)
	}
	c.cluster = proposer.New(proposer.Config{
		Ctx: c.ctx, BeforeAppend: beforeAppend, AfterApply: c.afterApply, ID: cfg.ID, Secret: cfg.Secret,
		Dial: cfg.Dial, Version: cfg.Version, Now: cfg.Now,
	})
	c.liveness = members.NewTracker(members.Config{
		Cluster: c.cluster, Log: c.log, Lease: cfg.Lease,
		ForgetAfter: cfg.ForgetAfter, DeepStoreURI: cfg.DeepStoreURI, Now: cfg.Now,
		ArchivedIndex: func() uint64 { return c.archive.ArchivedIndex() },
	})
	c.members = &members.Voters{
		Cluster: c.cluster, Liveness: c.liveness, Log: c.log, Ctx: c.ctx, ID: cfg.ID,
		AdvertiseHTTP: cfg.AdvertiseHTTP, AdvertiseGRPC: cfg.AdvertiseGRPC, AdvertiseRaft: cfg.AdvertiseRaft,
		Peers: cfg.Peers, Others: cfg.Others, DeepStore: cfg.DeepStore, Lease: cfg.Lease, Now: cfg.Now,
	}
	c.authz = &authz.Authorizer{Cluster: c.cluster, Demo: cfg.Demo, TableNames: cfg.TableNames}
	c.gate = auth.NewGate(c.authz, cfg.Secret, c.authz.IsOpen)
	c.gate.EnableApplicationTokens(c.authz.SigningKey)
	c.recorder = audit.NewRecorder(audit.Config{
		Instance: cfg.ID, Policy: func() *audit.Policy { return auditlog.Policy(c.State()) },
		Propose: c.cluster.Propose, Reserved: true, Logger: c.log,
	})
	c.gate.Observe(c.recordLogin)
	c.proxy = proxy.New(proxy.Config{
		Cluster: c.cluster, Liveness: c.liveness, Gate: c.gate, Secret: cfg.Secret, Dial: cfg.Dial,
		TableNames: cfg.TableNames,
	})
	c.jobs = &jobs.Runner{Cluster: c.cluster, Log: c.log}
	c.placement = &placement.Manager{
		Cluster: c.cluster, Liveness: c.liveness, Jobs: c.jobs, Log: c.log, Ctx: c.ctx,
		ReassignedSegments: c.metrics.reassigned, Lease: cfg.Lease, ReassignGrace: cfg.ReassignGrace,
		Now: cfg.Now,
	}
	c.advisor = &placement.ScaleAdvisor{Cluster: c.cluster, Liveness: c.liveness, Lease: cfg.Lease, Now: cfg.Now}
	c.reporter = &status.Reporter{
		Cluster: c.cluster, Liveness: c.liveness, Proxy: c.proxy, Ctx: c.ctx, Secret: cfg.Secret, Now: cfg.Now,
	}
	c.usage = &status.Accountant{
		Cluster: c.cluster, Authz: c.authz, Reporter: c.reporter, Log: c.log, Meter: cfg.Meter, Now: cfg.Now,
		Records: status.RecordLimit{Bytes: budget.Records},
	}
	c.boundaries = &tables.Boundaries{
		Cluster: c.cluster, Liveness: c.liveness, Log: c.log, Ctx: c.ctx, Now: cfg.Now,
	}
	c.tables = &tables.Manager{
		Commits: resource.KeyedSlots{PerKey: 1}, Records: &c.usage.Records, Budget: budget,
		Cluster: c.cluster, Liveness: c.liveness, Authz: c.authz, Placement: c.placement, Log: c.log, Ctx: c.ctx,
		DeepStore: cfg.DeepStore, Keys: cfg.Keys, Now: cfg.Now, CheckTable: cfg.CheckTable,
		TableNames: cfg.TableNames, RenameColumns: cfg.RenameColumns, ReadsOnly: cfg.ReadsOnly,
	}
	c.encryption = &tables.KeyMonitor{
		Cluster: c.cluster, Tables: c.tables, Log: c.log, ID: cfg.ID, DeepStore: cfg.DeepStore, Keys: cfg.Keys,
		KeyCheck: cfg.KeyCheck, TableNames: cfg.TableNames,
	}
	c.archive = &recovery.Archive{
		Cluster: c.cluster, Encryption: c.encryption, Liveness: c.liveness, Log: c.log, UploadDir: c.uploadDir(), Secret: cfg.Secret,
		DeepStore: cfg.DeepStore, Signer: cfg.Signer, TempFS: cfg.ArchiveFS, Now: cfg.Now, ScrubInterval: cfg.ScrubInterval,
	}
	c.backups = &recovery.Backups{
		Cluster: c.cluster, Tables: c.tables, Log: c.log, DeepStore: cfg.DeepStore, Now: cfg.Now,
	}
	c.loads = loads.New(loads.Config{
		Cluster: c.cluster, Liveness: c.liveness, Authz: c.authz, Proxy: c.proxy, Usage: c.usage,
		Boundaries: c.boundaries, Encryption: c.encryption, Archive: c.archive, Log: c.log, UploadDir: c.uploadDir(),
		DeepStore: cfg.DeepStore, TempFS: cfg.TempFS,
		Now: cfg.Now, TableNames: cfg.TableNames, Crashes: cfg.Crashes,
		BuildFile: cfg.BuildFile, FindPartitions: cfg.FindPartitions, OpenFile: cfg.OpenFile,
		FindFiles: cfg.FindFiles, Rejected: obs.NewRejectionCounter(cfg.Registerer, "file"),
	})
	c.offsets = &tables.OffsetMover{Cluster: c.cluster, Liveness: c.liveness, Log: c.log}
	c.gc = &gc.Collector{
		Cluster: c.cluster, Liveness: c.liveness, Jobs: c.jobs, Placement: c.placement, Boundaries: c.boundaries,
		Loads: c.loads, Proxy: c.proxy, Archive: c.archive, Log: c.log, Ctx: c.ctx, ExpiredSegments: c.metrics.expired, ID: cfg.ID,
		Lease: cfg.Lease, DeepStore: cfg.DeepStore, Keys: cfg.Keys,
		WholeCommits: cfg.WholeCommits, CommitBytes: budget.Commits, Now: cfg.Now,
	}
	c.subtasks = subtasks.New(subtasks.Config{
		Cluster: c.cluster, Liveness: c.liveness, Jobs: c.jobs, Loads: c.loads, GC: c.gc, Log: c.log,
		Attempts: c.metrics.subtasks, ReplacedSegments: c.metrics.swapped, Lease: cfg.Lease,
		TasksPeriod: cfg.TasksPeriod, Now: cfg.Now,
	})
	c.subtasks.Planner.Sealed = c.boundaries.SealedBefore
	c.auditLog = &auditlog.Manager{
		Cluster: c.cluster, Log: c.log, Recorder: c.recorder, Lease: cfg.Lease,
		DeepStore: cfg.DeepStore, AuditSinks: cfg.AuditSinks, BacklogBytes: uint64(budget.Audit), Now: cfg.Now,
	}
}

func (c *Controller) newResolver() *httpapi.Resolver {
	return &httpapi.Resolver{Cluster: c.cluster, Liveness: c.liveness, Authz: c.authz}
}

func (c *Controller) newHandler() http.Handler {
	server := &httpapi.Server{
		Cluster: c.cluster, Resolve: c.newResolver(), Log: c.log, Gate: c.gate, Recorder: c.recorder,
		Requests: c.metrics.requests, RequestSeconds: c.metrics.requestSeconds, Memory: c.cfg.Memory,
	}
	return server.Mount(c.routes())
}

// routes lists the whole HTTP API.
func (c *Controller) routes() []httpapi.Route {
	cfg, resolve := &c.cfg, c.newResolver()
	sqlProxy := &httpapi.SQLProxy{Proxy: c.proxy, ReadsOnly: cfg.ReadsOnly}
	rs := slices.Concat(
		(&tableapi.Handlers{
			Cluster: c.cluster, Authz: c.authz, Jobs: c.jobs, Placement: c.placement, Reporter: c.reporter,
			Boundaries: c.boundaries, Tables: c.tables, Encryption: c.encryption, Backups: c.backups,
			Resolve: resolve, Log: c.log, UploadDir: c.uploadDir(), Keys: cfg.Keys,
			KeyCheck: cfg.KeyCheck, TempFS: cfg.TempFS, Now: cfg.Now, PreviewRecord: cfg.PreviewRecord,
			RenameColumns: cfg.RenameColumns, Suggest: cfg.Suggest,
		}).Routes(),
		(&segmentapi.Handlers{
			Cluster: c.cluster, GC: c.gc, Liveness: c.liveness, Proxy: c.proxy, Reporter: c.reporter, Offsets: c.offsets,
			Resolve: resolve, Log: c.log, Now: cfg.Now, DeepStore: cfg.DeepStore,
		}).Routes(),
		(&ingestapi.Handlers{
			Cluster: c.cluster, Liveness: c.liveness, Reporter: c.reporter, Offsets: c.offsets, Resolve: resolve,
			Log: c.log, Now: cfg.Now, Proxy: c.proxy, Loads: c.loads, DeepStore: cfg.DeepStore,
		}).Routes(),
		(&placementapi.Handlers{
			Cluster: c.cluster, Liveness: c.liveness, Jobs: c.jobs, Placement: c.placement, Advisor: c.advisor,
			Resolve: resolve, Now: cfg.Now,
		}).Routes(),
		(&taskapi.Handlers{
			Cluster: c.cluster, Liveness: c.liveness, Authz: c.authz, Proxy: c.proxy, Jobs: c.jobs,
			Boundaries: c.boundaries, Loads: c.loads, GC: c.gc, Subtasks: c.subtasks, Resolve: resolve, Now: cfg.Now,
			ConditionColumns: cfg.ConditionColumns,
		}).Routes(),
		(&authapi.Handlers{Cluster: c.cluster, Authz: c.authz, Log: c.log, Gate: c.gate}).Routes(),
		dashboardapi.New(dashboardapi.Config{
			Cluster: c.cluster, Authz: c.authz, SQL: sqlProxy, Log: c.log, Gate: c.gate, Secret: cfg.Secret,
			Now: cfg.Now, TableNames: cfg.TableNames, ReadsOnly: cfg.ReadsOnly,
		}).Routes(),
		(&clusterapi.Handlers{
			Cluster: c.cluster, Liveness: c.liveness, Members: c.members, Authz: c.authz, Proxy: c.proxy,
			Placement: c.placement, Reporter: c.reporter, Tables: c.tables, AuditLog: c.auditLog, Resolve: resolve,
			SQL: sqlProxy, Log: c.log, Started: c.started, Health: c.Health, PeriodicTasks: c.periodicTasks, ID: cfg.ID,
			DataDir: cfg.DataDir, AdvertiseHTTP: cfg.AdvertiseHTTP, AdvertiseGRPC: cfg.AdvertiseGRPC,
			AdvertiseRaft: cfg.AdvertiseRaft, Demo: cfg.Demo, Version: cfg.Version, Lease: cfg.Lease,
			Now: cfg.Now, TableNames: cfg.TableNames,
			QueryOffset: cfg.QueryOffset,
		}).Routes(),
		httpapi.UnsupportedRoutes(),
	)
	// The document takes longer to build than the rest of a controller, and few clients request it.
	document := sync.OnceValue(func() any { return jsondoc.Encode(httpapi.OpenAPI(rs, cfg.Version)) })
	for i := range rs {
		if rs[i].Path == "/openapi.json" {
			rs[i].Handle = func(*http.Request) (any, error) { return document(), nil }
		}
	}
	return rs
}
