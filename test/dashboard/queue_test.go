//go:build integration

package dashboard

import "testing"

func TestIntegrationQueuedCallsAreListedAndCanceled(t *testing.T) {
	t.Parallel()
	w := start(t, twoNodes)
	w.deploySerial(t, "batch")
	w.deploySerial(t, "other")
	for _, node := range []string{"edge-n1", "edge-n2"} { // so that no call completes
		if err := w.client.Drain(t.Context(), "edge", node, new(any)); err != nil {
			t.Fatal(err)
		}
	}
	w.enqueue(t, 60, "batch", "{}")
	w.enqueue(t, 3, "other", "{}")
	see := w.open(t, "queue")
	const rows = `const rows = n => until(() => document.querySelectorAll("tbody tr").length === n);`
	see("pages", rows+`
		await until(() => text().includes("63 unfinished calls") && !text().includes("Cancel all"));
		await rows(50);
		await click(/^Next page$/);
		await rows(13);`)
	see("a dismissed dialog cancels nothing", `
		await click(/^batch$/);
		await click(/^Cancel all$/);
		await click(/^Cancel$/);
		await until(() => text().includes("60 unfinished calls of batch") && !document.querySelector("dialog"));`)
	see("only the function's calls are canceled", rows+`
		await click(/^Cancel all$/);
		await click(/^Cancel the calls$/);
		await until(() => /\b0 unfinished calls of batch/.test(text()));
		open("queue");
		await rows(3);`)
	see("a group is passed on, and stays text", `
		const send = fetch.bind(window), sent = [], group = `+"`"+evil+"`"+`;
		window.fetch = async (path, options) => {
			if (path.startsWith("/api/groups/")) return Response.json({zone: "edge", failed: 3});
			if (!path.startsWith("/api/queue")) return send(path, options);
			sent.push(options.method + " " + new URL(path, location).searchParams.get("group"));
			return Response.json({calls: [], total: 2, canceling: 0});
		};
		open("queue?group=g1");
		await until(() => text().includes("in group g1") && text().includes("3 failed") && sent.includes("GET g1"));
		const field = document.querySelector("[name=group]");
		field.value = group;
		field.dispatchEvent(new Event("change"));
		await until(() => text().includes("in group " + group));
		await click(/^Cancel all$/);
		await click(/^Cancel the calls$/);
		await until(() => sent.includes("DELETE " + group) && !document.images.length);`)
}
