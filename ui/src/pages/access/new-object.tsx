// A button that opens the editor for a new object, if the user may create one.

import { Button } from '@mantine/core';
import { Link } from '@tanstack/react-router';
import { Allowed } from '../../api/permissions';

export function NewObject({
  kind,
  location,
  text,
  isPrimary = false,
}: {
  kind: string;
  location?: string;
  text: string;
  isPrimary?: boolean;
}) {
  return (
    <Allowed verb="write" kind={kind} location={location} fallback={null}>
      <Button
        variant={isPrimary ? 'filled' : 'default'}
        renderRoot={(props) => (
          <Link to="/resources/$kind" params={{ kind }} search={{ act: 'create' }} {...props} />
        )}
      >
        {text}
      </Button>
    </Allowed>
  );
}
