package controller

// sqlService forwards SQL requests to brokers.
// Set its exported fields before use; options are documented in controller.Config.
type sqlService struct {
	Proxy *proxyService

	ReadsOnly func(sql string) bool
}
