variables {
  zones = {
    edge = { tier = "edge", region = "city" }
    core = { tier = "core", region = "main" }
  }
  machines = {
    a = { zone = "edge", address = "10.0.0.1", server = true, roles = ["node"] }
    b = { zone = "core", address = "10.1.0.1", roles = ["scheduler"] }
    c = { zone = "edge", address = "10.0.0.3" }
  }
  pools      = { core = ["10.1.9.0/24"] }
  callers    = ["10.0.0.0/8"]
  monitoring = ["10.3.0.1/32"]
  settings   = { log = { level = "debug" } }
  package    = { url = "https://example.com/rubato.rpm", sha256 = sha256("") }
  nodejs     = 26
}

run "site_yaml" {
  command = plan

  assert {
    condition = yamldecode(output.machines.a.site_yaml) == {
      name    = "a"
      address = "10.0.0.1"
      servers = { a = "10.0.0.1" }
      zone    = "edge"
      tier    = "edge"
      region  = "city"
      roles   = ["node"]
      log     = { level = "debug" }
    }
    error_message = output.machines.a.site_yaml
  }
  assert {
    condition     = yamldecode(output.pools.core.site_yaml).roles == ["node"]
    error_message = output.pools.core.site_yaml
  }
  assert {
    condition     = output.init == "--servers a core/b=10.1.0.1 edge/c=10.0.0.3 edge/a:node=10.0.0.1"
    error_message = output.init
  }
}

run "edge_site" {
  command = plan
  variables {
    zones = {
      edge = { tier = "edge", region = "city" }
      core = { tier = "core", region = "main" }
      shop = { tier = "edge", region = "shop", site = "shop" }
    }
    machines = {
      a = { zone = "edge", address = "10.0.0.1", server = true }
      b = { zone = "core", address = "10.1.0.1" }
      s = { zone = "shop", address = "10.2.0.1" }
      t = { zone = "shop", address = "10.2.0.2", server = true }
    }
  }

  assert {
    condition = yamldecode(output.machines.t.site_yaml) == {
      name    = "t"
      address = "10.2.0.2"
      servers = { t = "10.2.0.2" }
      site    = "shop"
      hub     = ["10.0.0.1:7422"]
      zone    = "shop"
      tier    = "edge"
      region  = "shop"
      roles   = ["node", "scheduler"]
      log     = { level = "debug" }
    }
    error_message = output.machines.t.site_yaml
  }
  assert {
    condition     = yamldecode(output.machines.a.site_yaml).ports.sites == 7422
    error_message = output.machines.a.site_yaml
  }
  assert {
    condition     = output.ports.sites.networks == tolist(["10.2.0.2/32"])
    error_message = "The servers of sites reach those of the hub."
  }
  assert {
    condition     = output.init_sites == ["add --site shop --unconfined shop/t=10.2.0.2 shop/s=10.2.0.1"]
    error_message = join(", ", output.init_sites)
  }
}

run "site_without_server" {
  command = plan
  variables {
    zones = {
      edge = { tier = "edge", region = "city" }
      core = { tier = "core", region = "main", site = "shop" }
    }
  }
  expect_failures = [var.machines]
}

run "cloud_init" {
  command = plan

  assert {
    condition = alltrue([
      for m in output.machines :
      yamldecode(yamldecode(m.cloud_init).write_files[0].content) == yamldecode(m.site_yaml)
    ])
    error_message = output.machines.a.cloud_init
  }
  assert {
    condition = (
      strcontains(output.machines.a.cloud_init, "mount /var/lib/rubato")
      && !strcontains(output.pools.core.cloud_init, "mount /var/lib/rubato")
    )
    error_message = "Only machines with a fixed address have a disk for the state."
  }
  assert {
    condition = alltrue([
      for m in output.machines : strcontains(m.cloud_init, "--exclude=secrets.key") != contains(m.roles, "scheduler")
    ])
    error_message = "Only schedulers get the key for secrets."
  }
  assert {
    condition = alltrue([
      for m in concat(values(output.machines), [merge(output.pools.core, { roles = ["node"] })]) :
      strcontains(yamldecode(m.cloud_init).runcmd[0], "rubato-interpreters") == contains(m.roles, "node")
    ])
    error_message = "Only nodes install interpreters, and do so before Rubato starts."
  }
  assert {
    condition     = length(output.machines.a.cloud_init) < 16000
    error_message = "AWS takes at most 16 KiB."
  }
}

run "nodejs_is_26_by_default" {
  command = plan
  variables {
    nodejs = null
    pools  = {}
  }
  assert {
    condition     = strcontains(output.machines.a.cloud_init, "/latest-v26.x")
    error_message = output.machines.a.cloud_init
  }
}

run "pools_need_nodejs" {
  command = plan
  variables {
    nodejs = null
  }
  expect_failures = [var.nodejs]
}

run "nodejs_is_a_major_version" {
  command = plan
  variables {
    nodejs = "26.1"
  }
  expect_failures = [var.nodejs]
}

run "own_interpreters_need_no_nodejs" {
  command = plan
  variables {
    nodejs               = null
    install_interpreters = ""
  }
  assert {
    condition     = !strcontains(output.pools.core.cloud_init, "rubato-interpreters")
    error_message = output.pools.core.cloud_init
  }
}

run "running_pools_keep_their_nodejs" {
  command = plan
  variables {
    nodejs = "distribution"
  }
  assert {
    condition     = sha1(local.installers.interpreters) == "5e9dbf1471a20e624cdd18dbc68132ec27fcc2cc"
    error_message = "Other commands would replace the nodes of running pools."
  }
}

run "untrusted_without_gvisor" {
  command = plan
  variables {
    untrusted_tenants = true
    settings          = { node = { gvisor = "" } }
  }

  assert {
    condition     = yamldecode(output.pools.core.site_yaml).node == { untrusted_tenants = true, gvisor = "" }
    error_message = output.pools.core.site_yaml
  }
  assert {
    condition     = strcontains(output.init, "--no-gvisor") && !strcontains(output.pools.core.cloud_init, "runsc")
    error_message = output.init
  }
}

run "untrusted_tenants" {
  command = plan
  variables {
    untrusted_tenants = true
  }

  assert {
    condition = alltrue([
      for m in concat(values(output.machines), [merge(output.pools.core, { roles = ["node"] })]) :
      strcontains(yamldecode(m.cloud_init).runcmd[0], "rubato-gvisor") == contains(m.roles, "node")
    ])
    error_message = "Only nodes install gVisor, and do so before Rubato starts."
  }
}

run "ports" {
  command = plan

  assert {
    condition     = output.ports.nats.networks == tolist(["10.0.0.1/32", "10.1.0.1/32", "10.0.0.3/32", "10.1.9.0/24"])
    error_message = "All machines and pools need NATS."
  }
  assert {
    condition     = output.ports.etcd.networks == tolist(["10.0.0.1/32", "10.1.0.1/32", "10.0.0.3/32"])
    error_message = "Nodes of pools have no business with etcd."
  }
  assert {
    condition     = output.ports.coordinators.networks == tolist(["10.0.0.1/32"])
    error_message = "Only servers reach coordinators."
  }
  assert {
    condition     = output.ports.gateway.networks == tolist(["10.0.0.0/8"]) && output.ports.gateway.role == "scheduler"
    error_message = "Callers reach the gateways."
  }
}

run "two_servers" {
  command = plan
  variables {
    machines = {
      a = { zone = "edge", address = "10.0.0.1", server = true }
      b = { zone = "core", address = "10.1.0.1", server = true }
    }
  }
  expect_failures = [var.machines]
}

run "same_address" {
  command = plan
  variables {
    machines = {
      a = { zone = "edge", address = "10.0.0.1", server = true }
      b = { zone = "core", address = "10.0.0.1" }
    }
  }
  expect_failures = [var.machines]
}

run "zone_without_scheduler" {
  command = plan
  variables {
    machines = {
      a = { zone = "edge", address = "10.0.0.1", server = true }
      b = { zone = "core", address = "10.1.0.1", roles = ["node"] }
    }
  }
  expect_failures = [var.machines]
}

run "unknown_tier" {
  command = plan
  variables {
    zones = {
      edge = { tier = "cloud", region = "city" }
      core = { tier = "core", region = "main" }
    }
  }
  expect_failures = [var.zones]
}

run "pool_in_unknown_zone" {
  command = plan
  variables {
    pools = { moon = ["10.9.0.0/24"] }
  }
  expect_failures = [var.pools]
}

run "recommended_settings_and_a_shared_network" {
  command = plan

  variables {
    recommended_settings = true
    monitoring           = ["10.0.0.0/8", "10.3.0.1/32"]
    settings             = { scheduler = { zone = { scheduler = { node_timeout = "5s" } } } }
  }

  assert {
    condition = yamldecode(output.machines.b.site_yaml).scheduler == {
      async = { max_running = "auto" }
      zone  = { scheduler = { home_zones = true, node_timeout = "5s" } }
    }
    error_message = output.machines.b.site_yaml
  }
  assert {
    condition     = !strcontains(output.machines.c.site_yaml, "home_zones")
    error_message = output.machines.c.site_yaml
  }
  assert {
    condition     = output.ports.gateway-metrics.networks == tolist(["10.3.0.1/32"])
    error_message = jsonencode(output.ports)
  }
}
