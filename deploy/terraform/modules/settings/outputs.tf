output "cluster" {
  description = "Name of the cluster."
  value       = var.cluster
}

output "machines" {
  description = "What each machine gets: address, roles, site_yaml and cloud_init (null without package)."
  value = { for name, m in var.machines : name => {
    zone      = m.zone
    place     = local.at[name]
    address   = m.address
    roles     = setunion(m.roles, m.server ? ["server"] : [])
    control   = local.site_role[local.at[name]] == "control"
    site_yaml = yamlencode(local.sites[name])
    cloud_init = var.package == null ? null : templatefile("${path.module}/cloud-init.yaml.tftpl", merge(local.boot, {
      name       = name
      site       = yamlencode(local.sites[name])
      disk       = var.data_disk
      schedules  = contains(m.roles, "scheduler")
      signs      = contains(m.roles, "scheduler") || m.server
      installers = contains(m.roles, "node") ? local.installers : {}
    }))
  } }
}

output "pools" {
  description = "What each node of a pool gets, by zone."
  value = { for zone, networks in var.pools : zone => {
    place     = var.zones[zone].site
    site_yaml = yamlencode(local.pool_sites[zone])
    cloud_init = var.package == null ? null : templatefile("${path.module}/cloud-init.yaml.tftpl", merge(local.boot, {
      name       = "pool-${zone}"
      site       = yamlencode(local.pool_sites[zone])
      package    = coalesce(var.pool_package, var.package)
      disk       = null
      schedules  = false
      signs      = false
      installers = local.installers
    }))
  } }
}

output "ports" {
  description = "Open TCP ports by purpose: the role that listens, the port, and the networks that may reach it."
  value = { for name, p in local.ports : name => merge(p, {
    networks = distinct(flatten([for from in local.from : from[p.from]]))
    by_place = { for place, from in local.from : place => distinct(from[p.from]) }
  }) }
}

output "health_check_path" {
  description = "What load balancers should request. Without regions, the package may be older than /servingz."
  value       = length(var.regions) > 0 ? "/servingz" : "/readyz"
}

output "init" {
  description = "Arguments of rubato init, which makes the certificates and tokens of all machines."
  value       = join(" ", concat(local.init_flags, local.init[""]))
}

output "init_sites" {
  description = "Arguments of further rubato init commands, one for each edge site."
  value       = [for p in local.edges : "add --site ${p} --unconfined ${join(" ", local.init[p])}"]
}

output "init_pools" {
  description = "Arguments of further rubato init commands, one for each pool."
  value       = [for zone in keys(var.pools) : "add --pool ${zone}"]
}
