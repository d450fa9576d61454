package main

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

// The settings travel from the command line through the coordinators to the gateway, and a request to a real function.
func TestAddressOfADeployedFunction(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	if code := run(
		t.Context(), []string{"deploy", "page", function, "--cors-origin", "https://www.example.org", "--server", gateway,
			"--tenant", "address"}, func(string) string { return "" }, strings.NewReader(""), &out, &out,
	); code != 0 {
		t.Fatal(out.String())
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, gateway+"/function/page.address/a%20b?c=d",
		strings.NewReader("body"))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Origin", "https://www.example.org")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	// the function answers with its event in capitals
	if resp.StatusCode != 200 || !strings.Contains(string(b), `"RAWPATH":"/A%20B"`) ||
		!strings.Contains(string(b), `"BODY":"BODY"`) ||
		resp.Header.Get("Access-Control-Allow-Origin") != "https://www.example.org" {
		t.Errorf("%d %v\n%s", resp.StatusCode, resp.Header, b)
	}
}

// Strangers who repeat a customer's idempotency key get an answer of their own. The customer gets his again.
func TestCustomersOfADeployedFunction(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	if code := run(
		t.Context(), []string{"deploy", "pay", function, "--public", "--caller-header", "X-Shop", "--server", gateway,
			"--tenant", "address"}, func(string) string { return "" }, strings.NewReader(""), &out, &out,
	); code != 0 {
		t.Fatal(out.String())
	}
	answer := func(header, value string) string {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, gateway+"/function/pay.address", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Idempotency-Key", "order-1")
		req.Header.Set(header, value)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode != 200 {
			t.Fatalf("%d %s (%v)", resp.StatusCode, b, err)
		}
		return string(b) // the event, which has the id of the call that ran
	}
	for _, header := range []string{"X-Api-Key", "X-Shop"} {
		customer := answer(header, "customer")
		if answer(header, "stranger") == customer {
			t.Errorf("a stranger with another %s gets the customer's answer", header)
		}
		if answer(header, "customer") != customer {
			t.Errorf("a repeated call with %s ran again", header)
		}
	}
}
