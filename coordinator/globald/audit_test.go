package globald
