# Caddy terminates TLS, and passes on only the host names of functions. A load balancer that passed port 443 through
# to the gateways would publish their API.
locals {
  # The Caddyfile is that of docs/guides/https.md, with this cluster's addresses and domain.
  caddyfile = replace(replace(file("${path.module}/Caddyfile"),
    "https://10.0.0.1:7070 https://10.0.0.2:7070", join(" ", [for s in local.servers : "https://${s.ip}:7070"])),
  "*.fn.example.com, shop.example.org", "*.${var.domain}")
}

data "aws_ssm_parameter" "image" {
  name = "/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-x86_64"
}

resource "aws_subnet" "proxy" {
  vpc_id            = module.network.vpc_id
  availability_zone = "${var.region}a"
  cidr_block        = "10.1.9.0/28"
}

resource "aws_security_group" "proxy" {
  name        = "rubato-proxy"
  description = "Caddy before the gateways of Rubato"
  vpc_id      = module.network.vpc_id
}

resource "aws_vpc_security_group_ingress_rule" "visitors" {
  for_each = toset(["80", "443"])

  security_group_id = aws_security_group.proxy.id
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "tcp"
  from_port         = each.key
  to_port           = each.key
}

resource "aws_vpc_security_group_egress_rule" "proxy" {
  security_group_id = aws_security_group.proxy.id
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "-1"
}

# Caddy verifies the gateways with the cluster's CA certificate, which exists only after rubato init.
resource "aws_secretsmanager_secret" "ca" {
  name                    = "rubato/proxy"
  description             = "Certificate of the cluster's CA, without its key"
  recovery_window_in_days = 0
}

resource "aws_iam_role" "proxy" {
  name = "rubato-proxy"
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ec2.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "proxy" {
  name = "ca"
  role = aws_iam_role.proxy.name
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect = "Allow", Action = "secretsmanager:GetSecretValue", Resource = aws_secretsmanager_secret.ca.arn
    }]
  })
}

resource "aws_iam_instance_profile" "proxy" {
  name = aws_iam_role.proxy.name
  role = aws_iam_role.proxy.name
}

# It keeps the first domain. A gateway serves its API at a name that it does not know, so Caddy and the gateways must
# never disagree about the domain.
resource "terraform_data" "domain" {
  input = var.domain

  lifecycle {
    ignore_changes = [input]
  }
}

resource "aws_instance" "proxy" {
  ami                    = data.aws_ssm_parameter.image.insecure_value
  instance_type          = "m7i.large"
  subnet_id              = aws_subnet.proxy.id
  private_ip             = local.proxy
  vpc_security_group_ids = [aws_security_group.proxy.id]
  iam_instance_profile   = aws_iam_instance_profile.proxy.name
  tags                   = { Name = "rubato-proxy" }
  user_data = templatefile("${path.module}/proxy.yaml.tftpl", {
    caddy = var.caddy, caddyfile = local.caddyfile, region = var.region, secret = aws_secretsmanager_secret.ca.name
  })

  metadata_options {
    http_tokens = "required"
  }

  # Visitors have no other way in, so only -replace changes it.
  lifecycle {
    ignore_changes = [ami, user_data, instance_type]

    precondition {
      condition     = terraform_data.domain.output == var.domain
      error_message = "A new domain would publish the API while machines are replaced. Restore into a new cluster."
    }
  }
}

resource "aws_eip" "proxy" {
  instance = aws_instance.proxy.id

  depends_on = [module.network] # its internet gateway
}
