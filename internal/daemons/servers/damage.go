package servers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/daemons/servers/fsck"
)

// The values of Config.OnDamage. They apply to streams with at least minReplicas; others are always salvaged.
const (
	// DamageWait replaces a damaged replica once the others have a leader and are current. Until then NATS is stopped.
	DamageWait = "wait"
	// DamageReplace replaces it at once. Whatever the others lack is lost.
	DamageReplace = "replace"
	// DamageSalvage starts with its readable records. The rest is missing whenever this server leads.
	DamageSalvage = "salvage"
)

// minReplicas is the smallest number of replicas that keeps a majority without one of them.
const minReplicas = 3

// Suffixes of the directories in damagedDir.
const (
	replacedSuffix = "-replaced"
	salvagedSuffix = "-salvaged"
)

// waitingFix is the advice while NATS waits for the other replicas.
const waitingFix = "Start the other servers. If they are damaged too, run \"rubato site --on_damage replace\" to copy " +
	"from an intact one, or \"rubato site --on_damage salvage\" to start with what is readable. " +
	"See \"A disk is damaged\" in the troubleshooting guide."

func (c *Config) forced() bool { return c.OnDamage == DamageReplace || c.OnDamage == DamageSalvage }

func (c *Config) storeDir() string { return filepath.Join(c.natsDir(), "jetstream") }

// damagedDir has a directory for each replica that was replaced or salvaged. Only operators delete them.
func (c *Config) damagedDir() string { return filepath.Join(c.natsDir(), "damaged") }

// repairStore checks the files of NATS, and deals with damaged replicas. If it has to wait for other machines, it
// starts etcd first: they may need it for a majority, and its port tells them why NATS is stopped.
func (s *Servers) repairStore(ctx context.Context, cfg Config, log *slog.Logger) error {
	all, err := fsck.Check(ctx, cfg.storeDir())
	if err != nil {
		return err
	}
	replace, salvage, findings := planRepair(all, cfg)
	if findings != "" {
		log.Error("NATS data is damaged", "dir", cfg.storeDir(), "damage", findings)
	}
	if len(replace) > 0 && cfg.OnDamage != DamageReplace {
		if err := s.awaitReplicas(ctx, cfg, replace, findings, log); err != nil {
			return err
		}
	}
	now := time.Now().UTC().Format("20060102T150405.000Z-")
	if err := s.keepStreams(all, filepath.Join(cfg.damagedDir(), now+"streams")); err != nil {
		return err
	}
	for _, r := range replace {
		dir := filepath.Join(cfg.damagedDir(), now+r.Name+replacedSuffix)
		if err := r.MoveTo(dir); err != nil {
			return err
		}
		log.Warn("damaged NATS data was set aside: copying from the other servers", "stream", r.Name, "dir", dir)
	}
	for _, r := range salvage {
		s.salvage(r, filepath.Join(cfg.damagedDir(), now+r.Name+salvagedSuffix), log)
	}
	return fsck.Unseal(cfg.storeDir())
}

// planRepair decides what happens to each replica. findings describes all damage.
func planRepair(all []*fsck.Replica, cfg Config) (replace, salvage []*fsck.Replica, findings string) {
	var found []string
	for _, r := range all {
		if len(r.Damage) == 0 {
			continue
		}
		found = append(found, r.Name+": "+strings.Join(r.Damage, ", "))
		replicated := len(cfg.Peers) >= minReplicas && (r.Replicas == 0 || r.Replicas >= minReplicas)
		if replicated && cfg.OnDamage != DamageSalvage {
			replace = append(replace, r)
		} else {
			salvage = append(salvage, r)
		}
	}
	return replace, salvage, strings.Join(found, "; ")
}

// keepCopy copies a replica, unless that would fill the disk.
func (s *Servers) keepCopy(r *fsck.Replica, dir string) error {
	if free, l := s.disk.measure(); l.low > 0 && free-r.Bytes() < l.full {
		return fmt.Errorf("no space for a copy of %s", r.Name)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return r.CopyTo(dir)
}

// keepStreams copies the intact streams before a forced start with a damaged fsck.MetaGroup. If no other server has
// that group either, NATS deletes them all as orphans.
func (s *Servers) keepStreams(all []*fsck.Replica, dir string) error {
	damagedMeta := func(r *fsck.Replica) bool { return r.Name == fsck.MetaGroup && len(r.Damage) > 0 }
	if !s.cfg.forced() || !slices.ContainsFunc(all, damagedMeta) {
		return nil
	}
	for _, r := range all {
		if len(r.Damage) > 0 {
			continue
		}
		if err := s.keepCopy(r, dir); err != nil {
			return errors.Join(err, os.RemoveAll(dir)) // the originals are untouched
		}
	}
	return nil
}

// salvage never prevents the start. Without a copy, the server gets the files as they are.
func (s *Servers) salvage(r *fsck.Replica, dir string, log *slog.Logger) {
	err := s.keepCopy(r, dir)
	if err == nil {
		err = r.Salvage()
	}
	if err != nil {
		log.Error("NATS starts with damaged data, which could not be copied or salvaged", "stream", r.Name, "err", err)
		s.problem.Store(&wire.Remark{
			Urgent: true, Problem: fmt.Sprintf("could not copy or salvage damaged data of %s: %v", r.Name, err),
			Fix: "Remove the cause, and restart the server.",
		})
		return
	}
	log.Error("NATS starts with what is readable: data may be lost", "stream", r.Name, "copy", dir)
}

// awaitReplicas returns when the other machines do not need these replicas.
func (s *Servers) awaitReplicas(
	ctx context.Context, cfg Config, damaged []*fsck.Replica, findings string, log *slog.Logger,
) error {
	announce := func(reason string) {
		problem := fmt.Sprintf("stays stopped, because its data is damaged (%s) and %s", findings, reason)
		s.problem.Store(&wire.Remark{Urgent: true, Problem: problem, Fix: waitingFix})
		if cfg.Waiting != nil {
			cfg.Waiting("NATS " + problem)
		}
		if !s.failure.repeated(problem, time.Now()) {
			log.Warn("NATS "+problem, "fix", waitingFix)
		}
	}
	defer s.problem.Store(nil)
	announce("it has not reached the other servers yet")
	if err := s.startEtcd(ctx, cfg, log); err != nil {
		return err
	}
	ctx, cancel := tasks.CancelOn(ctx, s.Broken())
	defer cancel()
	for range tasks.Poll(ctx, pollInterval) {
		states := fetchStates(ctx, cfg)
		i := slices.IndexFunc(damaged, func(r *fsck.Replica) bool { return !states.current(r.Name) })
		if i < 0 {
			return nil
		}
		reason := "the other replicas of " + damaged[i].Name + " have no leader or are not current"
		if len(states) < len(cfg.Peers) {
			reason += "; a server is down"
		}
		announce(reason)
	}
	return errors.Join(s.Err(), ctx.Err())
}

// remarks returns what "rubato doctor" should say about this machine's NATS data.
func (s *Servers) remarks() (out []wire.Remark) {
	if problem := s.problem.Load(); problem != nil {
		out = append(out, *problem)
	}
	if s.cfg.forced() {
		out = append(out, wire.Remark{
			Problem: "runs with on_damage " + s.cfg.OnDamage + ", so the next damage can lose data",
			Fix:     "Remove the setting, and restart the server.",
		})
	}
	kept, _ := os.ReadDir(s.cfg.damagedDir()) // usually there is none
	for _, entry := range kept {
		dir := filepath.Join(s.cfg.damagedDir(), entry.Name())
		if strings.HasSuffix(dir, salvagedSuffix) {
			out = append(out, wire.Remark{
				Urgent: true, Problem: "started with damaged data, so objects or accepted calls may be lost: " + dir,
				Fix: "Check its disk, and restore lost objects from a backup. Then delete that directory.",
			})
		} else {
			out = append(out, wire.Remark{
				Problem: "set damaged data aside, to copy it from the other servers: " + dir,
				Fix:     "Check its disk. Delete that directory when no replica lags.",
			})
		}
	}
	return out
}
