locals {
  cluster  = var.settings.cluster
  site     = "${local.cluster}-${var.name}"
  machines = { for name, m in var.machines : name => merge(m, var.settings.machines[name]) }
}

data "aws_region" "here" {}

data "aws_ssm_parameter" "image" {
  name = var.image
}

# Amazon publishes images every few days, and a new one would replace the nodes of all pools. So this keeps the image
# until var.image changes, or until: terraform apply -replace=module.NAME.terraform_data.image.
resource "terraform_data" "image" {
  input            = data.aws_ssm_parameter.image.insecure_value
  triggers_replace = var.image

  lifecycle {
    ignore_changes = [input]
  }
}

# Machines with a fixed address.
resource "aws_instance" "machine" {
  for_each = local.machines

  ami                    = terraform_data.image.output
  instance_type          = each.value.instance_type
  subnet_id              = var.subnets[each.value.availability_zone]
  private_ip             = each.value.address
  vpc_security_group_ids = [for role in each.value.roles : aws_security_group.role[role].id]
  iam_instance_profile   = aws_iam_instance_profile.machine[each.key].name
  user_data              = each.value.cloud_init
  tags                   = { Name = "${local.cluster}-${each.key}" }

  metadata_options {
    http_tokens = "required" # IMDSv2 only
  }
  root_block_device {
    encrypted   = true
    volume_type = var.disk_type
  }

  # A change would stop or replace all machines at once. Replace them one by one: terraform apply -replace=ADDRESS.
  lifecycle {
    ignore_changes = [ami, user_data, instance_type]
  }
}

resource "aws_ebs_volume" "state" {
  for_each = local.machines

  availability_zone = each.value.availability_zone
  size              = each.value.disk_gb
  type              = var.disk_type
  encrypted         = true
  final_snapshot    = true
  tags              = { Name = "${local.cluster}-${each.key}" }
}

resource "aws_volume_attachment" "state" {
  for_each = local.machines

  device_name                    = "/dev/sdf"
  instance_id                    = aws_instance.machine[each.key].id
  volume_id                      = aws_ebs_volume.state[each.key].id
  stop_instance_before_detaching = true
}
