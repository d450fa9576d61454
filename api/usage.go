package api

// UsageReport is what tenants have used in a month, or a page of it.
type UsageReport struct {
	// Month is a month in UTC, such as "2026-12".
	Month string `json:"month"`
	// Rows are sorted by tenant, function, zone and site.
	Rows []UsageRow `json:"rows"`
	// Next is the cursor of the next page, or empty on the last one.
	Next string `json:"next,omitempty"`
	// Included has the zones and sites that the rows come from.
	Included []UsagePeriod `json:"included"`
	// Missing is empty if the report is complete. Otherwise the rows may be too low.
	Missing []UsageGap `json:"missing"`
	// Notes name what the report lacks although it counts as complete.
	Notes []string `json:"notes,omitempty"`
}

// UsageRow has the executions of a function in a zone, or without Function and Zone the stored bytes at a site. A
// tenant's total has only Tenant, and the sums of its rows.
type UsageRow struct {
	Tenant string `json:"tenant"`
	// Function is "model:NAME" for a language model.
	Function string `json:"function,omitempty"`
	Zone     string `json:"zone,omitempty"`
	Site     string `json:"site,omitempty"`
	// Calls counts executions, so a call with one retry counts twice.
	Calls      int64   `json:"calls"`
	RunSeconds float64 `json:"run_seconds"`
	// GBSeconds is the run time multiplied by the function's memory setting, with 1024 MB in a GB.
	GBSeconds float64 `json:"gb_seconds"`
	// CPUSeconds is what the function's sandboxes have computed: in calls, between them, and while they started.
	CPUSeconds float64 `json:"cpu_seconds"`
	// StartSeconds is the time of starts that a call has waited for. StartGBSeconds multiplies it like GBSeconds.
	StartSeconds   float64 `json:"start_seconds"`
	StartGBSeconds float64 `json:"start_gb_seconds"`
	// WarmGBSeconds is the memory that Function.MinWarm has held, multiplied by the time.
	WarmGBSeconds float64 `json:"warm_gb_seconds"`
	// StoredBytes is the mean over the month so far, and PeakStoredBytes the largest sample.
	StoredBytes     int64 `json:"stored_bytes"`
	PeakStoredBytes int64 `json:"peak_stored_bytes"`
}

// UsagePeriod is the time for which a report has the executions of a zone, or without Zone the stored bytes of a site.
// Times are Unix times.
type UsagePeriod struct {
	Zone    string `json:"zone,omitempty"`
	Site    string `json:"site"`
	SinceMs int64  `json:"since_ms"`
	UntilMs int64  `json:"until_ms"`
	// Samples counts the samples of stored bytes.
	Samples int64 `json:"samples,omitempty"`
}

// UsageGap is something that a report lacks: of a zone, of a site's stored bytes, or without both of the cluster.
type UsageGap struct {
	Zone string `json:"zone,omitempty"`
	Site string `json:"site,omitempty"`
	// Message is a sentence for the user, which names the zone or site.
	Message string `json:"message"`
}
