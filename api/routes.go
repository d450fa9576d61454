package api

// Route is one route of a function's newest version. Zones count from the deployment, or since their leader began.
type Route struct {
	// Template is the method and the path with ids masked, like "GET /users/*".
	Template string `json:"route"`
	Calls    uint64 `json:"calls"`
	// RunMs is the predicted run time of a typical call in a warm sandbox; 0 if there is no prediction yet. If calls have
	// affinity keys, it is for a sandbox that has just served the key, and KeyMissMs is for one that has never served it.
	RunMs     float64 `json:"run_ms,omitempty"`
	KeyMissMs float64 `json:"key_miss_ms,omitempty"`
}

// FunctionRoutes are the routes of a function in all zones, those with most calls first.
type FunctionRoutes struct {
	Routes []Route `json:"routes,omitzero"`
	// OtherCalls are those of routes that are too rare to be listed, or have had only asynchronous calls.
	OtherCalls uint64 `json:"other_calls,omitempty"`
	// Off says why the gateway makes no sketches, although the function allows them.
	Off string `json:"routes_off,omitempty"`
	// Silent are zones that have not responded.
	// It has "coordinator" if the other zones are not known.
	Silent []string `json:"silent_zones,omitempty"`
}

// ZoneRoute is what one zone's leader knows about a route. Template is empty if it has seen only forwarded and
// asynchronous calls.
type ZoneRoute struct {
	Route
	// Hash is Sketch.Route.
	Hash uint32 `json:"hash"`
	// Forwarded are the calls that came from other zones, which count them in Calls.
	Forwarded uint64 `json:"forwarded,omitempty"`
}
