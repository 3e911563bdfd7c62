package httpapi

import (
	"net/http"
	_ "net/http/pprof" // adds its routes to http.DefaultServeMux

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/online"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/node/eventlog"
	"github.com/miruvor/miruvor/internal/node/samples"
)

// Routes returns the API's routes: the methods of each pattern.
func Routes() map[string][]string {
	routes := map[string][]string{}
	for _, route := range (&api{}).routes(allRoutes) {
		for _, m := range route.methods {
			routes[route.pattern] = append(routes[route.pattern], m.name)
		}
	}
	return routes
}

// PatternOf returns the pattern of the route for r.
func PatternOf(r *http.Request) string {
	pattern, _ := newRouter((&api{}).routes(allRoutes)).find(r)
	return pattern
}

var allRoutes = Options{
	Backups:  &online.Service{},
	Profiles: http.DefaultServeMux, Registry: prometheus.NewRegistry(), Maintainer: kvfake.New(),
	Nodes: kvfake.New(), Users: new(auth.Keeper), Meter: new(meter.Meter),
	Samples: new(samples.History), Events: eventlog.New(),
}
