package idtoken

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

var (
	// entraDomains are those of Microsoft Entra's issuers.
	entraDomains = []string{
		"microsoftonline.com", "microsoftonline.us", "microsoftonline.cn", "sts.windows.net", "sts.chinacloudapi.cn",
		"ciamlogin.com",
	}
	// publicCIs give a token with any audience to everybody's jobs.
	publicCIs = []string{"https://token.actions.githubusercontent.com", "https://gitlab.com"}
	// ownerClaims of GitHub and GitLab begin with the owner of a job's repository. "repo" is a key within sub.
	ownerClaims = []string{
		"repo", "repository", "repository_id", "repository_owner", "repository_owner_id", "workflow_ref", "enterprise",
		"enterprise_id", "project_path", "project_id", "namespace_path", "namespace_id", "job_project_path",
		"job_project_id", "job_namespace_path", "job_namespace_id",
	}
	// jobClaims can have the same value in a stranger's repository. That can also call a public reusable workflow.
	jobClaims = []string{
		"ref", "ref_type", "ref_path", "ref_protected", "environment", "workflow", "job_workflow_ref", "event_name",
		"pipeline_source", "repository_visibility",
	}
)

// Risks describes each rule that is valid but probably admits strangers, and how to correct it.
func Risks(i *api.Issuer) (risks []string) {
	for n, rule := range i.Rules {
		which := fmt.Sprintf("rule %d (%s:%s)", n+1, rule.Tenant, rule.Role)
		switch {
		case rule.Disabled:
		case isEntra(i.URL) && rule.Claims["email"] != "" && !isTrue(rule.Claims[entraVerified]):
			risks = append(risks, which+" can match an email address that Entra has not verified: add xms_edov=true, "+
				"and enable that optional claim in the app registration")
		case admitsAnybody(i.URL, &rule):
			risks = append(risks, which+" is ignored, since it "+anyRepository)
		case admitsAnyRepository(i.URL, rule.Claims):
			risks = append(risks, which+" "+anyRepository)
		}
	}
	return risks
}

const anyRepository = "can match a job in anybody's repository: name the owner, best with repository_owner_id " +
	"(GitHub) or namespace_id (GitLab)"

// admitsAnybody reports whether a rule leaves the owner open at a service where everybody can create a repository.
func admitsAnybody(issuer string, rule *api.ClaimRule) bool {
	return slices.Contains(publicCIs, issuer) && admitsAnyRepository(issuer, rule.Claims)
}

// CheckRules rejects the rules that admit anybody. Stored ones match nothing.
func CheckRules(i *api.Issuer) error {
	for n, rule := range i.Rules {
		if !rule.Disabled && admitsAnybody(i.URL, &rule) {
			return fmt.Errorf("%w: rule %d (%s:%s) %s", api.ErrInvalid, n+1, rule.Tenant, rule.Role, anyRepository)
		}
	}
	return nil
}

func isEntra(issuer string) bool {
	u, err := parseURL(issuer)
	return err == nil && slices.ContainsFunc(entraDomains, func(domain string) bool {
		return strings.HasSuffix("."+u.Hostname(), "."+domain)
	})
}

// admitsAnyRepository reports whether a rule is for CI jobs and leaves their owner open. A self-hosted CI service is
// recognized by the rule's claims: an unknown one may name the owner there.
func admitsAnyRepository(issuer string, patterns map[string]string) bool {
	onlyKnown := true
	for name, pattern := range patterns {
		if name == "sub" { // KEY:VALUE:KEY:VALUE...
			name, pattern, _ = strings.Cut(pattern, ":")
		}
		hasOwner := slices.Contains(ownerClaims, name)
		// The owner's name must end before the wildcard: anybody can register one that matches acme*.
		prefix, _, wildcard := strings.Cut(pattern, "*")
		if hasOwner && (!wildcard || strings.ContainsAny(prefix, "/:@")) {
			return false
		}
		onlyKnown = onlyKnown && (hasOwner || slices.Contains(jobClaims, name))
	}
	return onlyKnown || slices.Contains(publicCIs, issuer)
}
