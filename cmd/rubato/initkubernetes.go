//go:build linux

package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/setup"
)

const defaultRelease = "rubato"

func newInitKubernetes(o *initOptions) *cobra.Command {
	var release setup.Release
	var withNamespace bool
	cmd := &cobra.Command{
		Use: "kubernetes [RELEASE]", Aliases: []string{"k8s"}, Short: "Generate the Secrets for the Helm chart",
		Long: `Print the Kubernetes Secrets for a release of the Helm chart, and keep their files in the cluster
directory. Pipe the output to kubectl, then install the chart with the same release name and namespace. The
default release name is "rubato", or "rubato-SITE" with --site.

The first run creates the cluster. With --site, a later run adds an edge site for another Kubernetes cluster.

For an existing release, the command renews the certificates, adds the names of --host and --domain, and
prints the Secrets with the current tokens. Running pods load certificates and tokens without a restart.

Keep the cluster directory private, and back it up: it has the signing keys.`,
		Example: "  rubato init kubernetes --create-namespace | kubectl apply --server-side -f -\n" +
			"  rubato init kubernetes --site shop | kubectl apply --server-side -f -",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, a []string) error {
			if console.IsTerminal(cmd.OutOrStdout()) {
				return usage(`the output has private keys: pipe it to "kubectl apply --server-side -f -"`)
			}
			name := strings.TrimSuffix(defaultRelease+"-"+o.site, "-")
			if len(a) > 0 {
				name = a[0]
			}
			c, err := o.release(name, release)
			if err != nil {
				return asUsage(err)
			}
			if len(c.New) > 0 {
				o.warnIfUnconfined(cmd, c)
			}
			if _, err := o.shareKey(c); err != nil {
				return err
			}
			manifests, err := c.Secrets(name, withNamespace)
			if err != nil {
				return err
			}
			if _, err := cmd.OutOrStdout().Write(manifests); err != nil {
				return err
			}
			return o.afterRelease(cmd.ErrOrStderr(), c, name)
		},
	}
	f := cmd.Flags()
	f.StringVarP(&release.Namespace, "namespace", "n", "", "namespace of the release (default rubato)")
	f.BoolVar(&withNamespace, "create-namespace", false, "also print the Namespace")
	f.StringVar(&release.Zone, "zone", "", "zone of the release's pods (default main, or the site's name)")
	f.StringVar(&o.site, "site", "", "add the release to an existing cluster as this edge site")
	f.StringSliceVar(&o.hosts, "host", nil, "names at which callers and edge sites reach the release's Services")
	o.domainFlag(cmd)
	o.secretsFlag(cmd)
	return cmd
}

// release creates, adds or renews a release.
func (o *initOptions) release(name string, r setup.Release) (*setup.Cluster, error) {
	fresh := r
	fresh.Namespace = cmp.Or(r.Namespace, defaultRelease)
	if !setup.Exists(o.out) && o.site == "" && !o.secrets {
		validity, err := o.validity()
		if err != nil {
			return nil, err
		}
		plan, err := setup.NewReleasePlan(name, fresh, o.names())
		if err != nil {
			return nil, err
		}
		return setup.Create(o.out, plan, time.Now(), validity)
	}
	c, err := o.open()
	if err != nil {
		return nil, err
	}
	if err := o.checkSecrets(c); err != nil {
		return nil, err
	}
	was, known := c.Plan.Releases[name]
	site := c.Plan.Zones[was.Zone].Site
	switch {
	case !known && o.site == "":
		return nil, usage("%s has a cluster without the release %s (it has %q): add an edge site with --site, or "+
			"create another cluster with --out", o.out, name, slices.Sorted(maps.Keys(c.Plan.Releases)))
	case !known:
		return c, c.AddRelease(name, fresh, o.site, o.names())
	case cmp.Or(r.Namespace, was.Namespace) != was.Namespace || cmp.Or(r.Zone, was.Zone) != was.Zone ||
		cmp.Or(o.site, site) != site:
		return nil, usage("release %s has the namespace %s and the zone %s at %s, which cannot change", name,
			was.Namespace, was.Zone, cmp.Or(site, "the hub"))
	}
	return c, c.RenewRelease(name, o.names())
}

// afterRelease says what to do next.
func (o *initOptions) afterRelease(w io.Writer, c *setup.Cluster, name string) error {
	namespace := c.Plan.Releases[name].Namespace
	if len(c.New) == 0 {
		_, err := fmt.Fprintf(w, "New certificates for release %s, valid for %d days. If settings have changed, run:\n"+
			"  kubectl -n %s rollout restart statefulset,deployment -l app.kubernetes.io/instance=%[1]s\n",
			name, o.days, namespace)
		return err
	}
	if err := o.next(w, c, nil); err != nil { // a hub of machines has to accept its first site
		return err
	}
	_, err := fmt.Fprintf(w, "The keys are in %s. Install the chart:\n"+
		"  helm install %s deploy/helm/rubato -n %s --set image=IMAGE --set settings.peers=true \\\n"+
		"    --set poolDefaults.profile=PROFILE\n"+
		"PROFILE is userNamespaces, privileged or landlock: see docs/guides/kubernetes.md.\n"+
		"Then use the cluster:\n  kubectl -n %[3]s port-forward service/%[2]s 7070 &\n  . %[4]s\n  rubato nodes\n",
		o.out, name, namespace, filepath.Join(o.out, setup.Client))
	return err
}
