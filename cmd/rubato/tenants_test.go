package main

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/rubato-faas/rubato/client"
)

func TestAllTenantsAreAsManyAsTheGatewayLists(t *testing.T) {
	const tenants = 30_000
	for highestLimit, wantMore := range map[int]int{math.MaxInt: 0, tenantsOfOlderGateways: 20_000} {
		gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			limit, _ := strconv.Atoi(r.FormValue("limit"))
			if limit > highestLimit {
				w.WriteHeader(http.StatusBadRequest)
				fmt.Fprint(w, `{"code":"invalid","message":"limit: want 1-10000"}`)
				return
			}
			fmt.Fprintf(w, `{"more":%d}`, max(tenants-limit, 0))
		}))
		t.Cleanup(gateway.Close)
		c, err := client.New([]string{gateway.URL})
		if err != nil {
			t.Fatal(err)
		}
		got, err := lookAtTenants(t.Context(), c, 0)
		if err != nil || got.More != wantMore {
			t.Errorf("highest limit %d: %d are omitted, %v; want %d", highestLimit, got.More, err, wantMore)
		}
	}
}
