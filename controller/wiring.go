package controller

import (
	"net/http"

	"github.com/alluviumdb/alluvium/internal/audit"
	"github.com/alluviumdb/alluvium/internal/auth"
)

// wireServices creates the services, lowest layer first. Each receives only what it uses.
func (c *Controller) wireServices() {
	cfg := &c.cfg
	c.cluster = newclusterService(clusterServiceConfig{
		Ctx: c.ctx, BeforeAppend: c.beforeAppend, AfterApply: c.afterApply, ID: cfg.ID, Secret: cfg.Secret,
		Dial: cfg.Dial, Version: cfg.Version, Now: cfg.Now,
	})
	c.liveness = newlivenessService(livenessServiceConfig{
		Cluster: c.cluster, Log: c.log, ID: cfg.ID, AdvertiseGRPC: cfg.AdvertiseGRPC, Lease: cfg.Lease,
		ForgetAfter: cfg.ForgetAfter, Now: cfg.Now,
	})
	c.members = &membersService{
		Cluster: c.cluster, Liveness: c.liveness, Log: c.log, Ctx: c.ctx, ID: cfg.ID,
		AdvertiseHTTP: cfg.AdvertiseHTTP, AdvertiseGRPC: cfg.AdvertiseGRPC, AdvertiseRaft: cfg.AdvertiseRaft,
		Peers: cfg.Peers, Others: cfg.Others, Lease: cfg.Lease, Now: cfg.Now,
	}
	c.authz = &authzService{Cluster: c.cluster, Demo: cfg.Demo, TableNames: cfg.TableNames}
	c.gate = auth.NewGate(c.authz, cfg.Secret, c.authz.open)
	c.recorder = audit.NewRecorder(audit.Config{
		Instance: cfg.ID, Policy: func() *audit.Policy { return auditPolicy(c.State()) },
		Propose: c.cluster.propose, Reserved: true, Logger: c.log,
	})
	c.gate.Observe(c.witness)
	c.proxy = newproxyService(proxyServiceConfig{
		Cluster: c.cluster, Liveness: c.liveness, Gate: c.gate, Secret: cfg.Secret, Dial: cfg.Dial,
		TableNames: cfg.TableNames,
	})
	c.jobs = &jobsService{Cluster: c.cluster, Log: c.log}
	c.placement = &placementService{
		Cluster: c.cluster, Liveness: c.liveness, Jobs: c.jobs, Log: c.log, Ctx: c.ctx,
		ReassignedSegments: c.metrics.reassigned, Lease: cfg.Lease, ReassignGrace: cfg.ReassignGrace,
		Now: cfg.Now,
	}
	c.advisor = &advisorService{Cluster: c.cluster, Liveness: c.liveness, Lease: cfg.Lease, Now: cfg.Now}
	c.reporter = &reporterService{
		Cluster: c.cluster, Liveness: c.liveness, Proxy: c.proxy, Ctx: c.ctx, Secret: cfg.Secret, Now: cfg.Now,
	}
	c.usage = &usageService{
		Cluster: c.cluster, Authz: c.authz, Reporter: c.reporter, Log: c.log, Meter: cfg.Meter, Now: cfg.Now,
	}
	c.boundaries = &boundariesService{
		Cluster: c.cluster, Liveness: c.liveness, Log: c.log, Ctx: c.ctx, Now: cfg.Now,
	}
	c.tables = &tablesService{
		Cluster: c.cluster, Liveness: c.liveness, Authz: c.authz, Placement: c.placement, Log: c.log, Ctx: c.ctx,
		DeepStore: cfg.DeepStore, Keys: cfg.Keys, Now: cfg.Now, CheckTable: cfg.CheckTable,
		TableNames: cfg.TableNames, RenameColumns: cfg.RenameColumns, ReadsOnly: cfg.ReadsOnly,
	}
	c.encryption = &encryptionService{
		Cluster: c.cluster, Tables: c.tables, Log: c.log, ID: cfg.ID, DeepStore: cfg.DeepStore, Keys: cfg.Keys,
		KeyCheck: cfg.KeyCheck, TableNames: cfg.TableNames,
	}
	c.archive = &archiveService{
		Cluster: c.cluster, Encryption: c.encryption, Log: c.log, UploadDir: c.uploadDir(), Secret: cfg.Secret,
		DeepStore: cfg.DeepStore, TempFS: cfg.TempFS, Now: cfg.Now,
	}
	c.backups = &backupsService{
		Cluster: c.cluster, Tables: c.tables, Log: c.log, DeepStore: cfg.DeepStore, Now: cfg.Now,
	}
	c.loads = newloadsService(loadsServiceConfig{
		Cluster: c.cluster, Liveness: c.liveness, Authz: c.authz, Proxy: c.proxy, Usage: c.usage,
		Boundaries: c.boundaries, Encryption: c.encryption, Log: c.log, UploadDir: c.uploadDir(),
		Secret: cfg.Secret, DeepStore: cfg.DeepStore, TempFS: cfg.TempFS, LoadExpiry: cfg.LoadExpiry,
		Now: cfg.Now, TableNames: cfg.TableNames, WithDefaultLimit: cfg.WithDefaultLimit,
		BuildFile: cfg.BuildFile, FindPartitions: cfg.FindPartitions, OpenFile: cfg.OpenFile,
		FindFiles: cfg.FindFiles,
	})
	c.offsets = &offsetsService{Cluster: c.cluster, Liveness: c.liveness, Log: c.log}
	c.gc = &gcService{
		Cluster: c.cluster, Liveness: c.liveness, Jobs: c.jobs, Placement: c.placement, Boundaries: c.boundaries,
		Archive: c.archive, Log: c.log, Ctx: c.ctx, ExpiredSegments: c.metrics.expired, ID: cfg.ID,
		Lease: cfg.Lease, DeepStore: cfg.DeepStore, RetiredKeep: cfg.RetiredKeep,
		WholeCommits: cfg.WholeCommits, Now: cfg.Now,
	}
	c.subtasks = newsubtasksService(subtasksServiceConfig{
		Cluster: c.cluster, Liveness: c.liveness, Jobs: c.jobs, Loads: c.loads, GC: c.gc, Log: c.log,
		Attempts: c.metrics.units, ReplacedSegments: c.metrics.swapped, Lease: cfg.Lease,
		TasksPeriod: cfg.TasksPeriod, Now: cfg.Now,
	})
	c.subtasks.planner.Sealed = c.boundaries.sealedBefore
	c.auditLog = &auditlogService{
		Cluster: c.cluster, Liveness: c.liveness, Log: c.log, Recorder: c.recorder, Lease: cfg.Lease,
		DeepStore: cfg.DeepStore, AuditSinks: cfg.AuditSinks, Now: cfg.Now,
	}
}

func (c *Controller) newResolver() *resolveService {
	return &resolveService{Cluster: c.cluster, Liveness: c.liveness, Authz: c.authz}
}

func (c *Controller) newHandler() http.Handler {
	server := &serverService{
		Cluster: c.cluster, Resolve: c.newResolver(), Log: c.log, Gate: c.gate, Recorder: c.recorder,
		Requests: c.metrics.requests, RequestSeconds: c.metrics.requestSeconds,
	}
	return server.mount(c.routes())
}
