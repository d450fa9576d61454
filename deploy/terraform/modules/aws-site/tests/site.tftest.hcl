mock_provider "aws" {
  source = "./tests/mock"
}

run "settings" {
  module {
    source = "../settings"
  }
  variables {
    zones = { edge = { tier = "edge", region = "city" } }
    machines = {
      a = { zone = "edge", address = "10.0.0.1", server = true }
      b = { zone = "edge", address = "10.0.0.2", roles = ["node"] }
      c = { zone = "edge", address = "10.8.0.1", roles = ["scheduler"] } # at another site
    }
    pools   = { edge = ["10.0.0.0/24"] }
    callers = ["10.7.0.0/16"]
    package = { url = "https://example.com/rubato.rpm", sha256 = sha256("") }
    nodejs  = 26
  }
}

run "site" {
  variables {
    name     = "here"
    settings = run.settings
    vpc_id   = "vpc-1"
    subnets  = { z1 = "subnet-1" }
    machines = {
      a = { availability_zone = "z1" }
      b = { availability_zone = "z1" }
    }
    pools = { edge = { max = 5 } }
  }

  assert {
    condition     = keys(aws_instance.machine) == ["a", "b"] && aws_instance.machine["a"].private_ip == "10.0.0.1"
    error_message = "Machines of other sites are not here."
  }
  assert {
    condition = aws_instance.machine["a"].vpc_security_group_ids == toset([
      for role in ["server", "scheduler", "node"] : aws_security_group.role[role].id
    ])
    error_message = "A machine has the security groups of its roles."
  }
  assert {
    condition = {
      for r in aws_vpc_security_group_ingress_rule.port : r.description => r.from_port
      if r.security_group_id == aws_security_group.role["server"].id && r.cidr_ipv4 == "10.8.0.1/32"
    } == { "nats from 10.8.0.1/32" = 4222, "etcd from 10.8.0.1/32" = 2379 }
    error_message = "A scheduler of another site reaches NATS and etcd, and nothing else."
  }
  assert {
    condition     = keys(aws_lb_target_group_attachment.gateway) == ["a"]
    error_message = "The load balancer has the gateways of this site."
  }
  assert {
    condition = alltrue([
      for name, p in aws_iam_role_policy.secret :
      jsondecode(p.policy).Statement[0].Resource == aws_secretsmanager_secret.machine[name].arn
    ])
    error_message = "A machine reads its own secret only."
  }
  assert {
    condition = (
      yamldecode(base64decode(aws_launch_template.pool["edge"].user_data)).write_files[0].content ==
      run.settings.pools.edge.site_yaml
    )
    error_message = "Nodes of a pool get the settings of the pool."
  }
  assert {
    condition = (
      length(local.pool_cloud_init.edge) < 16000 &&
      strcontains(yamldecode(local.pool_cloud_init.edge).runcmd[0], "rubato-lifecycle")
    )
    error_message = "User data has 16 KiB at most, and starts the unit of the hooks before anything can fail."
  }
}

run "without_load_balancer" {
  variables {
    name          = "here"
    settings      = run.settings
    vpc_id        = "vpc-1"
    subnets       = { z1 = "subnet-1" }
    machines      = { a = { availability_zone = "z1" } }
    load_balancer = false
  }

  assert {
    condition     = output.gateway == null && length(aws_lb_target_group_attachment.gateway) == 0
    error_message = "There is a load balancer."
  }
}
