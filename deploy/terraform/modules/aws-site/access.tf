# Who may connect.
resource "aws_security_group" "role" {
  for_each = toset(["server", "scheduler", "node"])

  name        = "${local.site}-${each.key}"
  description = "Machines of Rubato with the role ${each.key}"
  vpc_id      = var.vpc_id
}

# AWS allows 60 inbound rules in a group by default, so there are rules only for the places that have machines here.
locals {
  places = distinct(concat(
    [for name, m in var.settings.machines : m.place if contains(keys(var.machines), name)],
    [for zone, pool in var.settings.pools : pool.place if contains(keys(var.pools), zone)],
  ))
  inbound = merge([for name, p in var.settings.ports : {
    for network in try(distinct(flatten([for place in local.places : p.by_place[place]])), p.networks) :
    "${name} from ${network}" => { role = p.role, port = p.port, network = network }
  }]...)
}

resource "aws_vpc_security_group_ingress_rule" "port" {
  for_each = local.inbound

  security_group_id = aws_security_group.role[each.value.role].id
  description       = each.key
  cidr_ipv4         = each.value.network
  ip_protocol       = "tcp"
  from_port         = each.value.port
  to_port           = each.value.port
}

resource "aws_vpc_security_group_egress_rule" "all" {
  for_each = aws_security_group.role

  security_group_id = each.value.id
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "-1"
}

# Each machine, and each pool, may read its own secret only. Its content never passes through Terraform.
locals {
  identities = toset(concat(keys(var.machines), [for zone in keys(var.pools) : "pool-${zone}"]))
}

resource "aws_secretsmanager_secret" "machine" {
  for_each = local.identities

  name                    = "${local.cluster}/${each.key}"
  description             = "Certificates and tokens, made by rubato init"
  recovery_window_in_days = 0 # the operator has the original; the name is free again at once
}

resource "aws_iam_role" "machine" {
  for_each = local.identities

  name = "${local.cluster}-${each.key}"
  assume_role_policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Action    = "sts:AssumeRole"
      Principal = { Service = "ec2.amazonaws.com" }
    }]
  })
}

resource "aws_iam_role_policy" "secret" {
  for_each = local.identities

  name = "secret"
  role = aws_iam_role.machine[each.key].name
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect   = "Allow"
      Action   = "secretsmanager:GetSecretValue"
      Resource = aws_secretsmanager_secret.machine[each.key].arn
    }]
  })
}

resource "aws_iam_role_policy_attachment" "more" {
  for_each = { for p in setproduct(local.identities, var.policies) : join(" ", p) => p }

  role       = aws_iam_role.machine[each.value[0]].name
  policy_arn = each.value[1]
}

resource "aws_iam_instance_profile" "machine" {
  for_each = local.identities

  name = aws_iam_role.machine[each.key].name
  role = aws_iam_role.machine[each.key].name
}
