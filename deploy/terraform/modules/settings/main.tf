locals {
  # The edge site of each machine, or "" for the hub: the rest of the cluster.
  at     = { for name, m in var.machines : name => var.zones[m.zone].site }
  places = distinct(values(local.at))
  servers = { for p in local.places : p => {
    for name, m in var.machines : name => m.address if m.server && local.at[name] == p
  } }

  edges = [for p in local.places : p if p != "" && !contains(var.regions, p)]
  site_role = { for p in local.places :
    p => length(var.regions) == 0 || contains(local.edges, p) ? "" : p == "" ? "control" : "region"
  }

  # A site has a name. Its servers connect to those of the hub, which have a port for them.
  hub   = [for address in values(local.servers[""]) : "${address}:${local.port.sites}"]
  opens = { ports = merge(local.own, { sites = local.port.sites }) }
  links = { for name, m in var.machines : name => merge(
    local.at[name] != "" ? { site = local.at[name] } : null,
    local.site_role[local.at[name]] != "" ? { site_role = local.site_role[local.at[name]] } : null,
    local.at[name] != "" && m.server ? { hub = local.hub } : null,
    local.at[name] == "" && length(local.places) > 1 ? local.opens : null,
  ) }

  # What rubato init --untrusted-tenants writes: nodes are restricted, and edge sites have no token file.
  settings = merge(var.settings, var.untrusted_tenants ? {
    node = merge(try(var.settings.node, {}), { untrusted_tenants = true })
  } : null)
  tokenless = { gateway = merge({ tokens_file = "" }, try(var.settings.scheduler.gateway, {})) }
  gvisor    = var.untrusted_tenants && try(var.settings.node.gvisor, "runsc") != ""

  # What rubato init writes for the schedulers of a new cluster. A value in var.settings wins.
  auto_async = { async = merge({ max_running = "auto" }, try(var.settings.scheduler.async, {})) }
  home_zones = { zone = merge(try(var.settings.scheduler.zone, {}), {
    scheduler = merge({ home_zones = true }, try(var.settings.scheduler.zone.scheduler, {}))
  }) }
  recommended = { for name, m in var.machines : name => var.recommended_settings && contains(m.roles, "scheduler") }
  at_edge     = { for name, place in local.at : name => contains(local.edges, place) }
  scheduler = { for name, m in var.machines : name => merge(
    try(var.settings.scheduler, {}),
    var.untrusted_tenants && local.at_edge[name] ? local.tokenless : null,
    local.recommended[name] ? local.auto_async : null,
    local.recommended[name] && !local.at_edge[name] && var.zones[m.zone].tier == "core" ? local.home_zones : null,
  ) }

  sites = {
    for name, m in var.machines : name => merge({
      name    = name
      address = m.address
      servers = local.servers[local.at[name]]
      zone    = m.zone
      tier    = var.zones[m.zone].tier
      region  = var.zones[m.zone].region
      roles   = sort(m.roles)
      }, local.settings, local.links[name],
    length(local.scheduler[name]) > 0 ? { scheduler = local.scheduler[name] } : null)
  }

  # A node of a pool has the host name of its machine.
  pool_sites = {
    for zone, networks in var.pools : zone => merge({
      servers = local.servers[var.zones[zone].site]
      zone    = zone
      tier    = var.zones[zone].tier
      region  = var.zones[zone].region
      roles   = ["node"]
      listen  = "0.0.0.0"
    }, local.settings, var.zones[zone].site != "" ? { site = var.zones[zone].site } : null)
  }

  hosts = { for name, m in var.machines : name => "${m.address}/32" }

  # Who connects to the machines of each place. From other places, only their servers do, and only to the hub.
  members = { for p in local.places : p => { for name, m in var.machines : name => m if local.at[name] == p } }
  linking = [for name, m in var.machines : local.hosts[name] if m.server && local.at[name] != ""]
  from = { for p, members in local.members : p => {
    all = coalescelist(var.cluster_networks, concat(
      [for name, m in members : local.hosts[name]],
      flatten([for zone, networks in var.pools : networks if var.zones[zone].site == p]),
    ))
    servers    = [for name, m in members : local.hosts[name] if m.server]
    sites      = p == "" && length(local.linking) > 0 ? coalescelist(var.cluster_networks, local.linking) : []
    schedulers = [for name, m in members : local.hosts[name] if m.server || contains(m.roles, "scheduler")]
    callers    = var.callers
    monitoring = var.monitoring
    # A gateway has one port for calls and metrics, and AWS rejects two equal rules.
    only_monitoring = [for network in var.monitoring : network if !contains(var.callers, network)]
  } }

  own = try(var.settings.ports, {})
  port = merge({
    nats             = 4222, nats_peers = 6222, etcd = 2379, etcd_peers = 2380, raft = 7081, gateway = 7070,
    coordinator_http = 7080, node_http = 7090, sites = 7422, peers = 7091
  }, local.own)

  # Who may reach which TCP port of the machines with a role.
  peers = try(var.settings.peers, false) ? { peers = { role = "node", port = local.port.peers, from = "all" } } : {}
  ports = merge(local.peers, {
    nats                = { role = "server", port = local.port.nats, from = "all" }
    nats-peers          = { role = "server", port = local.port.nats_peers, from = "servers" }
    etcd                = { role = "server", port = local.port.etcd, from = "schedulers" }
    etcd-peers          = { role = "server", port = local.port.etcd_peers, from = "servers" }
    sites               = { role = "server", port = local.port.sites, from = "sites" }
    coordinators        = { role = "server", port = local.port.raft, from = "servers" }
    coordinator-metrics = { role = "server", port = local.port.coordinator_http, from = "monitoring" }
    gateway             = { role = "scheduler", port = local.port.gateway, from = "callers" }
    gateway-metrics     = { role = "scheduler", port = local.port.gateway, from = "only_monitoring" }
    node-metrics        = { role = "node", port = local.port.node_http, from = "monitoring" }
  })
}

locals {
  boot = {
    cluster = var.cluster
    fetch   = var.fetch_secrets
    package = var.package
  }

  # Any change to these commands, even to a comment, replaces the nodes of the pools that use them.
  nodejs            = coalesce(var.nodejs, "26")
  from_nodejs_org   = <<-X
    if command -v apt-get; then
      apt-get update
      DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends python3 libatomic1
    else
      dnf install -y python3 libatomic
    fi
    dir=$(mktemp -d)
    trap 'rm -rf "$dir"' EXIT
    cd "$dir"
    release=https://nodejs.org/dist/latest-v${local.nodejs}.x
    arch=$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/')
    curl -fsSLO "$release/SHASUMS256.txt"
    archive=$(grep -o "node-v[0-9.]*-linux-$arch.tar.gz$" SHASUMS256.txt)
    curl -fsSLO "$release/$archive"
    sha256sum --check --ignore-missing SHASUMS256.txt
    tar -xzf "$archive" --strip-components 1
    install bin/node /usr/local/bin/node
  X
  from_distribution = <<-X
    if command -v apt-get; then
      apt-get update
      DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends python3 nodejs
    else
      # Amazon Linux has the version in the package's name.
      dnf install -y python3 nodejs22 || dnf install -y python3 nodejs
      command -v node || ln -s /usr/bin/node-22 /usr/local/bin/node
    fi
  X
  interpreters      = local.nodejs == "distribution" ? local.from_distribution : local.from_nodejs_org

  # What nodes install before Rubato starts.
  installers = { for name, commands in {
    interpreters = var.install_interpreters != null ? var.install_interpreters : local.interpreters
    gvisor       = local.gvisor ? var.install_gvisor : ""
  } : name => commands if commands != "" }
}

locals {
  # Machines as rubato init takes them, by place. It gives the first three of a zone what a scheduler needs, and the
  # first one or three of a site what its servers need.
  rank = { for name, m in var.machines :
    name => !contains(m.roles, "scheduler") ? 2 : m.server && local.at[name] != "" ? 0 : 1
  }
  init = { for p in local.places : p => values({
    for name, m in var.machines :
    "${local.rank[name]} ${name}" => "${m.zone}/${name}${contains(m.roles, "scheduler") ? "" : ":node"}=${m.address}"
    if local.at[name] == p
  }) }
  init_flags = concat(
    ["--servers", join(",", keys(local.servers[""]))],
    try(["--domain", coalesce(var.settings.scheduler.gateway.domain)], []),
    var.untrusted_tenants ? ["--untrusted-tenants"] : [],
    var.untrusted_tenants && !local.gvisor ? ["--no-gvisor"] : [],
    [for r in var.regions : "--region ${r}:${join(",", local.init[r])}"],
  )
}
