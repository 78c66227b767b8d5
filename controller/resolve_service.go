package controller

// resolveService finds the objects that a request names. Missing objects are 404 errors.
// Set its exported fields before use; options are documented in controller.Config.
type resolveService struct {
	Cluster  *clusterService
	Liveness *livenessService
	Authz    *authzService
}
