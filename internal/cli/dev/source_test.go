package dev

import "testing"

func TestFunctionNameIsValid(t *testing.T) {
	for path, want := range map[string]string{"/a/My Shop.v2": "my-shop-v2", "/_a_": "a", "/": "app", "/店": "app"} {
		if got := FunctionName(path); got != want {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
}
