package rest

// NoticeDependsOnlyOnRows is the notice with which a broker tells the lead controller that it need not
// refresh a materialized view again until a source table or the catalog changes.
const NoticeDependsOnlyOnRows = "the view's result depends only on the rows of its source tables"
