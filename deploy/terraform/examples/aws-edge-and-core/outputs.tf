locals {
  regions = [module.oregon, module.virginia, module.frankfurt]
}

output "init" {
  description = "Commands that make the certificates and tokens. Run them first."
  value = join("\n", concat(
    ["rubato init --host ${join(",", local.regions[*].gateway)} ${module.settings.init}"],
    [for more in concat(module.settings.init_sites, module.settings.init_pools) : "rubato init ${more}"],
  ))
}

output "upload" {
  description = "Commands that upload the certificates and tokens. Run them second."
  value       = join("\n", concat(local.regions[*].upload, [module.los_angeles.upload]))
}

output "gateways" {
  description = "Where to call functions, by zone."
  value = {
    oregon      = module.oregon.gateway
    los-angeles = "10.1.9.10 and 10.1.9.11"
    virginia    = module.virginia.gateway
    frankfurt   = module.frankfurt.gateway
  }
}
