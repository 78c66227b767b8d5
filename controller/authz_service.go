package controller

// authzService checks privileges against the cluster state, and implements auth.Accounts.
// Set its exported fields before use; options are documented in controller.Config.
type authzService struct {
	Cluster *clusterService

	Demo       bool
	TableNames func(sql string) ([]string, error)

	models models
}
